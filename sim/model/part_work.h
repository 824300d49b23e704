// The forward FLOPs of a model's embedding, of each layer and of its head.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/quantity.h"
#include "sim/model/model.h"

namespace stepcast {

struct PartWork {
  Flops forward{};      ///< FLOPs per sequence, as in forward_flops_per_sequence()
  bool frozen = false;  ///< frozen by the model (OperatorGraph::frozen)
  bool has_weights = false;
};

/// Returns the forward FLOPs of the embedding, each layer and the head, in forward order. For a
/// model that is composed of components, it returns one entry per subgraph.
std::vector<PartWork> work_of_parts(const Model& model, std::int64_t seq_len,
                                    AttentionFlops attention = AttentionFlops::kFull);

}  // namespace stepcast
