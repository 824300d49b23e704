#include "sim/apps/fit/validation/validation.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>

#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/evidence/evidence.h"
#include "sim/predict/result/step_report.h"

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

using Members = std::vector<const RowAnswer*>;

std::vector<double> errors_of(const Members& rows) {
  std::vector<double> errors;
  for (const RowAnswer* row : rows)
    if (const std::optional<double> error = row->error()) errors.push_back(*error);
  return errors;
}

/// Returns `figure` of the expected and the measured time of each row that has both.
template <typename Figure>
std::vector<double> of_expected_times(const Members& rows, Figure figure) {
  std::vector<double> figures;
  for (const RowAnswer* row : rows)
    if (row->expected && row->measured_s)
      figures.push_back(figure(*row->expected, *row->measured_s));
  return figures;
}

ErrorSummary expected_error_of(const Members& rows) {
  return summarize(of_expected_times(
      rows, [](const ExpectedTime& expected, double real) { return expected.time / real - 1; }));
}

void add_expected_times(const Members& rows, Validation& v) {
  v.expected_error = expected_error_of(rows);
  if (v.expected_error.rows == 0) return;
  v.inner_coverage = mean(of_expected_times(rows, [](const ExpectedTime& expected, double real) {
    return real >= expected.p25 && real <= expected.p75 ? 1.0 : 0.0;
  }));
  v.half_width = median(of_expected_times(rows, [](const ExpectedTime& expected, double) {
    return (expected.high - expected.low) / 2 / expected.time;
  }));
}

MemorySummary memory_of(const Members& rows, std::optional<MemoryPair> RowAnswer::*which) {
  std::vector<double> errors;
  for (const RowAnswer* row : rows)
    if (row->*which) errors.push_back((row->*which)->error());
  const ErrorSummary summary = summarize(errors);
  return {.rows = static_cast<std::int64_t>(errors.size()),
          .median_abs = summary.median_abs,
          .bias = summary.bias};
}

RankingSummary rank_rows(const Members& rows) {
  std::map<std::string, std::vector<RankedRun>> groups;
  for (const RowAnswer* row : rows) {
    if (row->ranking_group.empty() || !row->error()) continue;
    RankedRun& run = groups[row->ranking_group].emplace_back();
    run.measured = *row->measured_s / row->tokens;
    run.predicted = (row->expected ? row->expected->time : *row->predicted_s) / row->tokens;
    run.regime = row->observation.regime;
  }
  return rank(groups);
}

ErrorSummary scaling_of(const Members& rows) {
  std::map<std::string, std::vector<ScaledRun>> groups;
  for (const RowAnswer* row : rows)
    if (!row->scaling_group.empty() && row->error())
      groups[row->scaling_group].push_back({.num_gpus = row->num_gpus,
                                            .measured = row->samples / *row->measured_s,
                                            .predicted = row->samples / *row->predicted_s});
  return scaling_error(groups);
}

double interval_coverage(const Members& rows) {
  double inside = 0, timed = 0;
  for (const RowAnswer* row : rows) {
    if (!row->error()) continue;
    const double half = kSigmasOf90Percent * row->relative_sigma * *row->predicted_s;
    const double real = *row->measured_s;
    inside += row->expected ? real >= row->expected->low && real <= row->expected->high
                            : std::abs(real - *row->predicted_s) <= half;
    ++timed;
  }
  return timed == 0 ? 0 : inside / timed;
}

GroupSummary group_of(const std::string& by, const std::string& name, const Members& rows) {
  return {.by = by,
          .name = name,
          .rows = static_cast<std::int64_t>(rows.size()),
          .error = summarize(errors_of(rows)),
          .expected_error = expected_error_of(rows),
          .memory = memory_of(rows, &RowAnswer::memory),
          .interval_coverage = interval_coverage(rows)};
}

void add_groups(const Members& rows, const std::string& by, std::vector<GroupSummary>& groups) {
  std::map<std::string, Members> by_name;
  for (const RowAnswer* row : rows)
    if (const std::string name = row->label(by); !name.empty()) by_name[name].push_back(row);
  for (const auto& [name, members] : by_name) groups.push_back(group_of(by, name, members));
}

void add_cells(const Members& rows, std::vector<GroupSummary>& groups) {
  std::map<std::string, std::map<std::string, Members>> kinds;
  for (const RowAnswer* row : rows)
    if (!row->cell.empty() && row->error()) kinds[row->label("kind")][row->cell].push_back(row);
  for (const auto& [kind, cells] : kinds) {
    std::vector<double> means, coverages;
    for (const auto& [cell, members] : cells) {
      means.push_back(mean(errors_of(members)));
      coverages.push_back(interval_coverage(members));
    }
    groups.push_back({.by = "cell",
                      .name = kind,
                      .rows = static_cast<std::int64_t>(means.size()),
                      .error = summarize(means),
                      .expected_error = {},
                      .memory = {},
                      .interval_coverage = mean(coverages)});
  }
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

std::optional<double> RowAnswer::error() const {
  if (!measured_s || !predicted_s) return std::nullopt;
  return *predicted_s / *measured_s - 1;
}

std::string RowAnswer::label(const std::string& by) const {
  for (const auto& [name, value] : labels)
    if (name == by) return value;
  return "";
}

Validation sum_up(std::string kind, std::vector<RowAnswer> answers,
                  std::span<const std::string> by) {
  Validation v;
  v.kind = std::move(kind);
  v.answers = std::move(answers);
  Members rows;
  for (const RowAnswer& answer : v.answers)
    if (answer.skipped.empty()) rows.push_back(&answer);
  v.predicted = static_cast<std::int64_t>(rows.size());
  v.coverage = v.answers.empty()
                   ? 0
                   : static_cast<double>(rows.size()) / static_cast<double>(v.answers.size());
  v.error = summarize(errors_of(rows));
  add_expected_times(rows, v);
  v.scaling = scaling_of(rows);
  v.ranking = rank_rows(rows);
  for (const RowAnswer* row : rows)
    if (!row->fit.empty()) v.oom.add(row->predicted_oom, row->was_oom);
  v.memory = memory_of(rows, &RowAnswer::memory);
  v.reserved_memory = memory_of(rows, &RowAnswer::reserved_memory);
  v.interval_coverage = interval_coverage(rows);
  for (const std::string& label : by) add_groups(rows, label, v.groups);
  add_cells(rows, v.groups);
  return v;
}

ErrorSummary scaling_error(const std::map<std::string, std::vector<ScaledRun>>& groups) {
  std::vector<double> errors;
  for (const auto& [name, runs] : groups) {
    const auto first = std::ranges::min_element(runs, {}, &ScaledRun::num_gpus);
    for (const ScaledRun& run : runs)
      if (run.num_gpus > first->num_gpus)
        errors.push_back(run.predicted / first->predicted / (run.measured / first->measured) - 1);
  }
  return summarize(errors);
}

}  // namespace stepcast
