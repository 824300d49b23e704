// Averages a time over the ranks of a simulation.
#pragma once

#include "sim/engine/simulate.h"

namespace stepcast {

/// Returns the mean over all ranks of the time that `get` extracts from a RankReport. Each report
/// represents a class of equivalent ranks and is weighted by their number.
template <typename Get>
Seconds mean_over_ranks(const Simulation& simulation, Get get) {
  double sum = 0, ranks = 0;
  for (const RankReport& rank : simulation.ranks) {
    sum += get(rank).value() * rank.count;
    ranks += rank.count;
  }
  return Seconds(sum / ranks);
}

/// Returns the time that `rank` spends in kernels of the kind `row.kind`.
inline Seconds time_in(const RankReport& rank, const KernelInfo& row) {
  const auto kind = static_cast<std::size_t>(row.kind);
  return kind < rank.compute_by_kind.size() ? rank.compute_by_kind[kind] : Seconds(0);
}

}  // namespace stepcast
