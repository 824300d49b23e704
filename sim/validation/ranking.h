// What following predictions is worth: of the published runs among which a user would have chosen,
// how much longer than the best one those take that were predicted to be best.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/report/doubt.h"

namespace stepcast {

/// A run that was measured, and its prediction, both by time per token.
struct RankedRun {
  double measured = 0;
  Contender predicted;
};

/// Over the groups that have a choice: rows that share model, cluster and number of GPUs. Zero
/// groups: nothing could be ranked.
struct RankingSummary {
  std::int64_t groups = 0;
  double kendall_tau = 0;  ///< tau-b, median
  /// How much longer than the best run the first in the order of predictions takes, and the best of
  /// the first three; means.
  double regret = 0;
  double regret_of_3 = 0;
  /// Runs that can't be told from the first one (doubt.h): share of the groups where the best one
  /// is among them, and how many there are, median.
  double ties_hold_best = 0;
  double ties = 0;
};

/// Two lines, or nothing where nothing could be ranked.
std::string to_text(const RankingSummary& ranking);

/// The runs by model, cluster and number of GPUs.
RankingSummary rank(const std::map<std::string, std::vector<RankedRun>>& groups);

}  // namespace stepcast
