#include "sim/apps/fit/validation/ranking.h"

#include <algorithm>
#include <optional>

#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/evidence/evidence.h"

namespace stepcast {
namespace {

/// A group needs at least this many runs to be ranked.
constexpr std::size_t kLeastToRank = 2;

double least_measured(std::vector<RankedRun>::const_iterator begin,
                      std::vector<RankedRun>::const_iterator end) {
  return std::ranges::min_element(begin, end, {}, &RankedRun::measured)->measured;
}

std::optional<double> kendall_tau_of(const std::vector<RankedRun>& runs) {
  std::vector<double> predicted, measured;
  for (const RankedRun& run : runs) {
    predicted.push_back(run.predicted);
    measured.push_back(run.measured);
  }
  return kendall_tau_b(predicted, measured);
}

}  // namespace

std::string to_text(const RankingSummary& ranking) {
  if (ranking.groups == 0) return "";
  const auto percent = [](double share) { return printed("%.1f %%", 100 * share); };
  return "ranking of plans: Kendall's tau " + printed("%.2f", ranking.kendall_tau) +
         " (median of " + counted(ranking.groups, "group") + "), regret " +
         percent(ranking.regret) + ", of the best of three " + percent(ranking.regret_of_3) +
         "\nplans statistically tied with the first: " + printed("%.0f", ranking.ties) +
         " (median), with the best one among them in " + percent(ranking.ties_hold_best) +
         " of the groups\n";
}

RankingSummary rank(const std::map<std::string, std::vector<RankedRun>>& groups) {
  std::vector<double> taus, regrets, regrets_of_3, holds_best, ties;
  for (const auto& [name, members] : groups) {
    if (members.size() < kLeastToRank) continue;
    std::vector<RankedRun> runs = members;
    std::ranges::stable_sort(runs, {}, &RankedRun::predicted);
    if (const std::optional<double> tau = kendall_tau_of(runs)) taus.push_back(*tau);
    const double best = least_measured(runs.begin(), runs.end());
    const auto third = runs.begin() + std::min<std::ptrdiff_t>(3, std::ssize(runs));
    regrets.push_back(runs.front().measured / best - 1);
    regrets_of_3.push_back(least_measured(runs.begin(), third) / best - 1);
    const RankedRun first = runs.front();
    const auto tied = std::stable_partition(runs.begin(), runs.end(), [&](const RankedRun& run) {
      return chance_of_better(first.regime, run.regime, run.predicted / first.predicted) >=
             kTiedFrom;
    });
    holds_best.push_back(least_measured(runs.begin(), tied) == best ? 1 : 0);
    ties.push_back(static_cast<double>(tied - runs.begin()));
  }
  if (regrets.empty()) return {};
  return {.groups = std::ssize(regrets),
          .kendall_tau = taus.empty() ? 0 : median(taus),
          .regret = mean(regrets),
          .regret_of_3 = mean(regrets_of_3),
          .ties_hold_best = mean(holds_best),
          .ties = median(ties)};
}

}  // namespace stepcast
