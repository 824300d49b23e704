// Splits a large graph into the subgraphs that pipeline stages, activation checkpointing and
// gradient buckets work with. A split is possible wherever later operators need only one tensor
// from earlier ones.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/model/operators.h"

namespace stepcast {

/// A range of consecutive operators whose start is a candidate point for splitting the graph.
struct Stretch {
  std::string name;
  std::uint32_t first_operator = 0;
  /// `recomputes` is true if activation checkpointing applies to the range, and `frozen` if its
  /// weights are not trained. Both are copied to the resulting OperatorGraph.
  bool recomputes = false, frozen = false;
};

/// Splits the graph `whole` into one subgraph per operator range in `stretches`, and returns the
/// subgraphs in forward order. The first range begins with the first operator.
///
/// Adjacent ranges are merged if more than one tensor passes between them. They are also merged if
/// the one tensor is a skip connection, or is read in the backward pass by the operator that
/// produces it, unless only frozen ranges precede a trained one there. A merged subgraph has the
/// name of its last range. Throws Error(kInput) if frozen and trained ranges would be merged.
std::vector<OperatorGraph> cut_graph(const OperatorGraph& whole,
                                     const std::vector<Stretch>& stretches);

/// Returns the operator graph with its unused weights removed: those that it owns but that none of
/// its operators reads.
OperatorGraph without_unread_weights(OperatorGraph graph);

/// Returns whether two graphs have the same name and structure, and their last operators belong to
/// the same model component. The names of tensors, weights and operators are not compared.
bool are_alike(const OperatorGraph& one, const OperatorGraph& other);

}  // namespace stepcast
