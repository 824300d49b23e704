// The forward FLOPs of a model's embedding, of each layer and of its head.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/quantity.h"
#include "sim/model/model.h"

namespace stepcast {

/// A FLOP count under both conventions of AttentionFlops: with the full attention matrix, and with
/// only its causal part.
struct FlopsByMask {
  Flops full{}, causal{};
};

/// Returns forward_flops_per_sequence() with both full and causal attention FLOPs, from one set of
/// operator graphs.
FlopsByMask forward_flops_by_mask(const Model& model, std::int64_t seq_len);

struct PartWork {
  Flops forward{};         ///< FLOPs per sequence, as in forward_flops_per_sequence()
  Flops causal_forward{};  ///< FLOPs per sequence with AttentionFlops::kCausal
  bool frozen = false;     ///< frozen by the model (OperatorGraph::frozen)
  bool has_weights = false;
};

/// Returns the forward FLOPs of the embedding, each layer and the head, or of each subgraph of a
/// composed model, in forward order.
std::vector<PartWork> work_of_parts(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
