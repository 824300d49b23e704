// Measures how well predictions rank plans: among comparable published runs, how much slower the
// run predicted to be best is than the best measured one.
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
  /// The mean slowdown from trusting the predictions, relative to the best measured run: when
  /// picking the run that is predicted to be fastest, and when picking the best of the three that
  /// are.
  double regret = 0;
  double regret_of_3 = 0;
  /// Statistics on the runs whose predictions are statistically tied with the best prediction
  /// (evidence.h): the fraction of groups in which these runs include the best measured run, and
  /// their median number per group.
  double ties_hold_best = 0;
  double ties = 0;
};

/// Formats the ranking statistics as two lines, or an empty string if nothing could be ranked.
std::string to_text(const RankingSummary& ranking);

/// Compares the predicted with the measured order of training runs within each group. A group
/// shares model, cluster and number of GPUs.
RankingSummary rank(const std::map<std::string, std::vector<RankedRun>>& groups);

}  // namespace stepcast
