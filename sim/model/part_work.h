// The forward FLOPs of a model's embedding, of each layer and of its head.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/quantity.h"
#include "sim/model/model.h"

namespace stepcast {

/// A FLOP count under both conventions of AttentionFlops. `full` counts the entire attention
/// matrix, and `causal` counts only the entries that a causal mask leaves.
struct FlopsByMask {
  Flops full{}, causal{};
};

/// Returns the forward FLOPs per sequence with both full and causal attention. It equals two calls
/// of forward_flops_per_sequence(), but builds the operator graphs only once.
FlopsByMask forward_flops_by_mask(const Model& model, std::int64_t seq_len);

struct PartWork {
  Flops forward{};         ///< FLOPs per sequence, counting the full attention matrix
  Flops causal_forward{};  ///< FLOPs per sequence, counting only causal attention
  bool frozen = false;     ///< whether the model file freezes this subgraph (OperatorGraph::frozen)
  bool has_weights = false;
};

/// Returns the forward FLOPs of the embedding, each layer and the head, or of each subgraph of a
/// composed model, in forward order.
std::vector<PartWork> work_of_parts(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
