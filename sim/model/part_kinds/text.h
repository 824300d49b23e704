// Helpers shared by the text and audio parts.
#pragma once

#include <numeric>

#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {

/// Returns the sequence length: `tokens`, or the training's seq_len if `tokens` is 0.
std::int64_t text_length(GraphBuilder& graph, std::int64_t tokens);

Norm read_norm(Fields& fields);

/// Restricts the tensor-parallel size to divisors of `ranks`.
inline void share_out(GraphBuilder& graph, std::int64_t ranks) {
  graph.notes().tensor_ranks = std::gcd(graph.notes().tensor_ranks, ranks);
}

/// Every tensor-parallel rank computes all of this part, on all tokens.
inline void keep_whole(GraphBuilder& graph) { graph.notes().has_whole_parts = true; }

/// Reads "audio", or its alias "sound": [frequencies, frames] of a part whose input is audio clips.
std::optional<Flow> read_sound(Fields& fields);
/// Returns the only input of a part: the output of another part, or else its audio clips.
Flow begin_with_sound(GraphBuilder& graph, const std::vector<Flow>& inputs,
                      const std::optional<Flow>& sound);

/// Concatenates the tokens of all inputs within each sample. Throws Error(kInput) if a width
/// differs from `hidden_size`.
Flow join_tokens(GraphBuilder& graph, const std::vector<Flow>& inputs, std::int64_t hidden_size);

}  // namespace stepcast
