// Measures how well predictions rank parallelism plans. Within a group of comparable published
// runs, it compares the run predicted to be fastest with the run measured to be fastest.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/evidence/observation.h"

namespace stepcast {

/// A measured training run and its prediction, both as time per token.
struct RankedRun {
  double measured = 0;
  double predicted = 0;
  Regime regime = {};
};

/// How well predictions rank parallelism plans, over groups of several published training runs that
/// share model, cluster and number of GPUs. `groups` is 0 if nothing could be ranked.
struct RankingSummary {
  std::int64_t groups = 0;
  double kendall_tau = 0;  ///< the median over the groups of Kendall's tau-b
  /// `regret` is the relative slowdown of the run predicted to be fastest, compared with the run
  /// measured to be fastest. `regret_of_3` is the smallest such slowdown among the three runs
  /// predicted to be fastest. Both are means over the groups.
  double regret = 0;
  double regret_of_3 = 0;
  /// A run is tied if its prediction is statistically indistinguishable from the best prediction in
  /// its group (evidence.h). `ties_hold_best` is the fraction of groups whose fastest measured run
  /// is among the tied runs. `ties` is the median number of tied runs per group.
  double ties_hold_best = 0;
  double ties = 0;
};

/// Formats the ranking statistics as two lines, or an empty string if nothing could be ranked.
std::string to_text(const RankingSummary& ranking);

/// Compares the predicted with the measured order of training runs within each group. A group
/// shares model, cluster and number of GPUs.
RankingSummary rank(const std::map<std::string, std::vector<RankedRun>>& groups);

}  // namespace stepcast
