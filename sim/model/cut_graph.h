// Cuts one large graph into those that stages of a pipeline, recomputation and gradient buckets
// work with: wherever a single tensor is all that what follows needs of what came before.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/model/operators.h"

namespace stepcast {

/// Operators in a row that a graph may be cut before.
struct Stretch {
  std::string name;
  std::uint32_t first_operator = 0;
  bool recomputes = false, frozen = false;  ///< as in OperatorGraph
};

/// In the order of the forward pass. The first stretch begins with the first operator. Stretches
/// stay together where more than one tensor passes between them, where it is one that passes by, or
/// where what makes it reads it in its backward pass; together they have the name of the last.
/// Throws Error(kInput) where frozen and trained ones would stay together.
std::vector<OperatorGraph> cut_graph(const OperatorGraph& whole,
                                     const std::vector<Stretch>& stretches);

/// Returns the graph without those of its own weights that no operator reads.
OperatorGraph without_unread_weights(OperatorGraph graph);

/// Whether two graphs are the same but for names.
bool are_alike(const OperatorGraph& one, const OperatorGraph& other);

}  // namespace stepcast
