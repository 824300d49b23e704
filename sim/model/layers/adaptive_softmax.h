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
    double share = 1;  ///< fraction of the tokens in this cluster; unused for the first
  };
  std::vector<Cluster> clusters;  ///< vocabulary clusters, from most frequent to rarest
  /// Each cluster's embeddings are narrower than the previous cluster's by this factor. Above 1,
  /// every cluster has a projection to the hidden size.
  std::int64_t narrower = 1;

  std::int64_t words() const;
};

/// Appends the adaptive input embedding, whose vocabulary is clustered by frequency, and returns
/// its (local_tokens, H) output. Dropout follows it.
TensorId add_clustered_words(GraphBuilder& graph, const WordClusters& of);
/// Appends the adaptive softmax loss for an input of shape (local_tokens, H).
void add_clustered_loss(GraphBuilder& graph, TensorId input, const WordClusters& of);

}  // namespace stepcast
