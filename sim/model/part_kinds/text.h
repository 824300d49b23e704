// What parts of text have in common.
#pragma once

#include <numeric>

#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {

/// Tokens of each text: `tokens` of a part, or where it leaves them out (0) the training's seq_len.
std::int64_t text_length(GraphBuilder& graph, std::int64_t tokens);

Norm read_norm(Fields& fields);

/// Only so many ranks, or a divisor of it, can share out the model.
inline void share_out(GraphBuilder& graph, std::int64_t ranks) {
  graph.notes().tensor_ranks = std::gcd(graph.notes().tensor_ranks, ranks);
}

/// Every tensor-parallel rank computes all of this part, on all tokens.
inline void keep_whole(GraphBuilder& graph) { graph.notes().has_whole_parts = true; }

/// Reads "sound": [frequencies, frames], of a part that begins with clips.
std::optional<Flow> read_sound(Fields& fields);
/// What a part of one input reads: what comes to it, else the clips that it begins with.
Flow begin_with_sound(GraphBuilder& graph, const std::vector<Flow>& inputs,
                      const std::optional<Flow>& sound);

/// Tokens of all inputs, one input behind the other in every sample. Throws Error(kInput) where
/// widths differ from `hidden_size`.
Flow join_tokens(GraphBuilder& graph, const std::vector<Flow>& inputs, std::int64_t hidden_size);

}  // namespace stepcast
