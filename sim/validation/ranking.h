// Measures how well predictions rank plans: among comparable published runs, how much slower the
// run predicted to be best is than the best measured one.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/report/doubt.h"

namespace stepcast {

/// A measured training run and its prediction, both as time per token.
struct RankedRun {
  double measured = 0;
  Contender predicted;
};

/// How well predictions rank parallelism plans, over groups of several published training runs that
/// share model, cluster and number of GPUs. `groups` is 0 if nothing could be ranked.
struct RankingSummary {
  std::int64_t groups = 0;
  double kendall_tau = 0;  ///< tau-b, median
  /// Mean slowdown, relative to the best measured run, of the top predicted run and of the best of
  /// the top three.
  double regret = 0;
  double regret_of_3 = 0;
  /// Runs statistically tied with the top one (doubt.h): the fraction of groups in which they
  /// include the best run, and their median number.
  double ties_hold_best = 0;
  double ties = 0;
};

/// Formats the ranking statistics as two lines, or an empty string if nothing could be ranked.
std::string to_text(const RankingSummary& ranking);

/// Compares the predicted with the measured order of training runs within each group. A group
/// shares model, cluster and number of GPUs.
RankingSummary rank(const std::map<std::string, std::vector<RankedRun>>& groups);

}  // namespace stepcast
