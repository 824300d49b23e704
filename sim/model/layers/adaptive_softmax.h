// Adaptive softmax [Grave et al. 2017, Efficient softmax approximation for GPUs]. The vocabulary is
// clustered by frequency. Rare clusters have narrower embeddings, and their logits are computed
// only for the tokens whose target is in the cluster. Input and output share all tables.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

struct WordClusters {
  struct Cluster {
    std::int64_t words = 0;
    /// The fraction of the training tokens that belong to this cluster. Ignored for the first
    /// cluster, which gets all remaining tokens.
    double share = 1;
  };
  std::vector<Cluster> clusters;  ///< vocabulary clusters, from most frequent to rarest
  /// The factor by which the embedding width shrinks from each cluster to the next. If it is
  /// greater than 1, every cluster also has a projection to the hidden size.
  std::int64_t narrower = 1;

  std::int64_t words() const;
};

/// Appends the adaptive input embedding, whose vocabulary is clustered by frequency. Returns its
/// output of shape (local tokens, hidden size), before dropout.
TensorId add_clustered_words(GraphBuilder& graph, const WordClusters& of);
/// Appends the adaptive softmax loss for an input of shape (tokens on this rank, hidden size).
void add_clustered_loss(GraphBuilder& graph, TensorId input, const WordClusters& of);

}  // namespace stepcast
