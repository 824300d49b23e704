#include "sim/apps/judge/verdict/history/run_history.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/predict/result/money.h"
#include "sim/report/training_cost.h"
#include "sim/run/offer.h"

namespace stepcast {
namespace {

/// Returns the cost of the job's cluster for `time`. It is priced as a run of one uninterrupted
/// step of that length, so that rental terms, spare nodes and ownership count as in a prediction.
Dollars bill_for_time(const MeasuredRun& run, Seconds time) {
  if (time <= Seconds(0)) return {};
  Scenario scenario = run.scenario;
  scenario.run = {.tokens = 1,
                  .checkpoint_blocking = Seconds(0),
                  .checkpoint_interval = time,
                  .spare_nodes = run.scenario.run.spare_nodes,
                  .setup = run.scenario.run.setup,
                  .min_rental = run.scenario.run.min_rental,
                  .kept = run.scenario.run.kept,
                  .allowance = 0.0};
  if (scenario.rental_terms) {
    Offer terms = *scenario.rental_terms;
    terms.interruptions_per_node_day = 0;
    scenario.rental_terms = std::make_shared<const Offer>(std::move(terms));
  }
  StepFacts facts = *run.report.facts;
  facts.tokens = 1;
  Report report = run.report;
  report.facts = std::make_shared<const StepFacts>(std::move(facts));
  report.expected_step_time = time;
  add_money(scenario, report);
  return money_of_training(scenario, report);
}

DollarsPerHour hourly_price_of_job(const MeasuredRun& run) {
  const Dollars per_step = money_per_step(run.scenario, run.report);
  return DollarsPerHour(per_step.value() * (Seconds(3600) / run.report.expected_step_time));
}

Seconds mean_untimed(const StepSeries& series) {
  double untimed = 0, steps = 0;
  for (const SeriesPoint& point : series) {
    if (!point.is_ordinary()) continue;
    untimed += point.untimed;
    steps += point.steps;
  }
  return Seconds(untimed / steps);
}

/// Returns the time per step including recurring stalls, if an ordinary step takes `level`.
Seconds pace_with_stalls(const RunHistory& history, Seconds level) {
  // Delays without a period count with their mean per step, even those too short for any group.
  Seconds irregular{0};
  const double steps = logged_steps(history.series);
  double stalled_share = 0;
  for (const SeriesPoint& point : history.series)
    if (!point.is_startup) irregular += Seconds(point.stall);
  for (const StallGroup& group : history.stalls) {
    if (group.kind == StepInterval::Kind::kRestart) continue;
    if (group.is_periodic() || !group.recurs) irregular -= group.time;
    if (!group.is_periodic() || !group.recurs) continue;
    if (group.period_steps > 0)
      level += group.mean_length() / group.period_steps;
    else
      stalled_share += group.mean_length() / group.period_time;
  }
  // A very long last stall can make the mean length exceed the period.
  if (stalled_share >= 1) return history.logged_time / steps;
  return (level + std::max(irregular, Seconds(0)) / steps) / (1 - stalled_share);
}

std::optional<RunProjection> projection_of_run(const MeasuredRun& run, const RunHistory& history) {
  RunProjection result{.total_steps = run.report.run ? run.report.run->steps
                                                     : static_cast<double>(run.times.total_steps),
                       .pace = run.scenario.published.step_time};
  if (result.total_steps <= 0) return {};
  result.remaining_steps = result.total_steps;
  Seconds elapsed{0};
  if (!history.series.empty()) {
    const auto done = static_cast<double>(history.series.back().last_step);
    // A log that has passed the stated length says nothing about when its run ends.
    if (done > result.total_steps) return {};
    result.remaining_steps -= done;
    result.pace = pace_with_stalls(history, history.levels.current);
    result.remaining_stalls = (result.pace - history.levels.current) * result.remaining_steps;
    double unlogged = done - logged_steps(history.series);
    for (const StallGroup& group : history.stalls)
      unlogged += static_cast<double>(group.lost_steps);
    elapsed = history.logged_time +
              pace_with_stalls(history, history.levels.first) * std::max(unlogged, 0.0);
  }
  if (result.pace <= Seconds(0)) return {};
  result.remaining_time = result.pace * result.remaining_steps;
  result.total_time = elapsed + result.remaining_time;
  result.predicted_remaining_time = run.report.expected_step_time * result.remaining_steps;
  result.predicted_total_time = run.report.expected_step_time * result.total_steps;
  result.total_cost = bill_for_time(run, result.total_time);
  result.remaining_cost = result.total_cost - bill_for_time(run, elapsed);
  result.predicted_total_cost = bill_for_time(run, result.predicted_total_time);
  constexpr double kYear10000 = 253402300800;
  if (const auto date = run.times.last_date;
      date && !history.series.empty() && *date + result.remaining_time.value() < kYear10000)
    result.end_date = *date + result.remaining_time.value();
  return result;
}

using HistoryLine = std::pair<std::string, std::string>;

std::string stall_noun(const StallGroup& group) {
  constexpr std::array kNouns = {"stall", "warm-up", "evaluation", "checkpoint", "restart"};
  return kNouns[static_cast<std::size_t>(group.kind)];
}

std::string numbered_step(std::int64_t step) {
  return "step " + with_thousands(static_cast<double>(step));
}

std::string run_time_text(Seconds time) {
  return (time < Seconds(600) ? unit_of_step(time) : unit_of_run(time)).text(time.value());
}

/// Returns " and 12 USD", or "" for less than a cent.
std::string and_cost_text(Dollars cost) {
  return cost < Dollars(0.01) ? "" : " and " + money_text(cost);
}

/// Formats seconds since 1970 as "2026-03-04 17:05", with `separator` before the time of day.
std::string end_date_text(double date, char separator) {
  const std::chrono::sys_seconds time{std::chrono::seconds(std::llround(date))};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const auto minutes = static_cast<int>((time - day).count() / 60);
  return to_text(std::chrono::year_month_day(day)) +
         printed("%c%02d:%02d", separator, minutes / 60, minutes % 60);
}

HistoryLine level_change_line(const LevelChange& change) {
  const ShownUnit unit = unit_of_step(std::min(change.before, change.after));
  const auto place = [](std::int64_t step, bool is_restart) {
    return numbered_step(step) + (is_restart ? " (restart)" : "");
  };
  return {
      change.is_slowdown() ? "slowdown" : "speedup",
      "from " + unit.range(change.before.value(), change.after.value()) +
          (change.end_step ? "" : " per step") +
          (change.is_gradual ? ", gradually from " : " at ") +
          place(change.step, change.begins_at_restart) +
          (change.end_step ? ", until " + place(*change.end_step, change.ends_at_restart) : "")};
}

std::string stall_pattern_text(const StallGroup& group) {
  const std::string count = with_thousands(static_cast<double>(group.count));
  const std::string place = group.count == 1 ? " at " + numbered_step(group.first_step) : "";
  if (group.kind == StepInterval::Kind::kRestart)
    return count + place +
           (group.lost_steps > 0 ? ", " + counted(group.lost_steps, "lost step") : "");
  const std::string length = run_time_text(group.mean_length());
  if (!group.is_periodic())
    return count + (group.count == 1 ? place : " of " + length + " on average");
  return length + " every " +
         (group.period_steps > 0 ? with_thousands(group.period_steps) + " steps"
                                 : run_time_text(group.period_time)) +
         (group.recurs ? "" : " to " + numbered_step(group.last_step));
}

HistoryLine stall_line(const StallGroup& group, const RunHistory& history) {
  std::string text = stall_pattern_text(group);
  if (group.time > Seconds(0)) {
    const double percent = 100 * (group.time / history.logged_time);
    text += ": " + run_time_text(group.time);
    text += and_cost_text(history.price * group.time);
    if (group.recurs) text += " so far";
    text += printed(" (%.*f %%)", percent < 10 ? 1 : 0, percent);
  }
  return {stall_noun(group) + "s", text};
}

/// Returns the lines about changes and stalls, with the most important first. Unless `shows_all` is
/// set, negligible stalls are omitted.
std::vector<HistoryLine> history_findings(const RunHistory& history, bool shows_all) {
  constexpr double kNotableStalls = 0.005, kNotableUntimed = 0.05;
  std::vector<HistoryLine> lines;
  std::vector<LevelChange> changes = history.levels.changes;
  std::ranges::stable_sort(changes, {}, [](const LevelChange& change) {
    return std::pair(!change.is_slowdown(), change.end_step.has_value());
  });
  for (const StallGroup& group : history.stalls)
    if (shows_all || group.time / history.logged_time >= kNotableStalls ||
        group.kind == StepInterval::Kind::kRestart)
      lines.push_back(stall_line(group, history));
  if (history.untimed_per_step > history.levels.current * kNotableUntimed)
    lines.emplace_back("untimed", "the timestamps show " + run_time_text(history.untimed_per_step) +
                                      " more per step than the logged step time");
  // On one screen, further changes must not displace the stalls.
  for (int i = 0; i < std::ssize(changes); ++i)
    lines.insert(shows_all || i == 0 ? lines.begin() + i : lines.end(),
                 level_change_line(changes[i]));
  return lines;
}

std::vector<HistoryLine> projection_lines(const RunProjection& run) {
  const auto compared = [](Seconds time, Seconds predicted) {
    const ShownUnit unit = unit_of_run(time);
    return unit.text(time.value()) + " (predicted " + unit.number(predicted.value()) + ")";
  };
  std::vector<HistoryLine> lines;
  if (run.remaining_steps > 0 && run.remaining_steps < run.total_steps)
    lines.emplace_back(
        "remaining", with_thousands(run.remaining_steps) + " steps at " + run_time_text(run.pace) +
                         ": " + compared(run.remaining_time, run.predicted_remaining_time) +
                         (run.end_date ? ", until " + end_date_text(*run.end_date, ' ') : ""));
  lines.emplace_back("whole run", with_thousands(run.total_steps) + " steps: " +
                                      compared(run.total_time, run.predicted_total_time));
  if (const std::string cost = and_cost_text(run.total_cost); !cost.empty())
    lines.back().second +=
        cost + " (predicted " + count_text(run.predicted_total_cost.value()) + ")";
  return lines;
}

Figures level_change_figures(const LevelChange& change) {
  return {{"step", change.step},
          {"before_s", change.before},
          {"after_s", change.after},
          {"gradual", change.is_gradual},
          {"begins_at_restart", change.begins_at_restart},
          {"end_step", change.end_step},
          {"ends_at_restart", when(change.end_step.has_value(), change.ends_at_restart)}};
}

Figures stall_figures(const StallGroup& group, const RunHistory& history) {
  return {{"kind", stall_noun(group)},
          {"count", group.count},
          {"first_step", group.first_step},
          {"last_step", group.last_step},
          {"period_steps", when(group.period_steps > 0, group.period_steps)},
          {"period_s", when(group.period_time > Seconds(0), group.period_time)},
          {"lost_steps", when(group.kind == StepInterval::Kind::kRestart, group.lost_steps)},
          {"mean_s", group.mean_length()},
          {"total_s", group.time},
          {"share", group.time / history.logged_time},
          {"cost_usd", when(history.price > DollarsPerHour(0), history.price * group.time)},
          {"recurs", group.recurs}};
}

Figures projection_figures(const RunProjection& run) {
  const bool has_cost = run.total_cost > Dollars(0);
  return {{"total_steps", run.total_steps},
          {"remaining_steps", run.remaining_steps},
          {"pace_s", run.pace},
          {"remaining_s", run.remaining_time},
          {"remaining_stalls_s", run.remaining_stalls},
          {"predicted_remaining_s", run.predicted_remaining_time},
          {"total_s", run.total_time},
          {"predicted_total_s", run.predicted_total_time},
          {"end_date", run.end_date ? end_date_text(*run.end_date, 'T') : Datum()},
          {"remaining_usd", when(has_cost, run.remaining_cost)},
          {"total_usd", when(has_cost, run.total_cost)},
          {"predicted_total_usd", when(has_cost, run.predicted_total_cost)}};
}

}  // namespace

const LevelChange* RunHistory::lasting_slowdown() const {
  for (const LevelChange& change : levels.changes)
    if (change.is_slowdown() && !change.end_step) return &change;
  return nullptr;
}

RunHistory history_of(const MeasuredRun& run) {
  RunHistory history{.series = step_series(run.times.intervals)};
  if (!history.series.empty()) {
    history.levels = step_levels(history.series);
    history.stalls = stall_groups(history.series);
    history.logged_time = Seconds(history.series.back().start + history.series.back().duration);
    history.untimed_per_step = mean_untimed(history.series);
  }
  // A report of memory alone has no prices and no time to compare with.
  if (run.report.expected_step_time > Seconds(0)) {
    history.price = hourly_price_of_job(run);
    history.projection = projection_of_run(run, history);
  }
  return history;
}

void add_history_lines(Document& document, const MeasuredRun& run, const RunHistory& history) {
  constexpr std::size_t kMostLines = 5, kLeastIntervals = 6;
  const bool shows_all = document.shows(Detail::kVerbose);
  // A probe stops after a few steps, whatever the length of the job that it stands for.
  const bool is_projected = history.projection && !run.is_probe;
  const auto outlook =
      is_projected ? projection_lines(*history.projection) : std::vector<HistoryLine>();
  std::vector<HistoryLine> findings = history_findings(history, shows_all);
  if (const std::size_t room = kMostLines - outlook.size(); !shows_all && findings.size() > room) {
    findings[room - 1].second +=
        "; " + counted(static_cast<std::int64_t>(findings.size() - room), "more finding");
    findings.resize(room);
  }
  if (findings.empty() && history.series.size() >= kLeastIntervals)
    document.optional(Need::kLow)
        .line("over time",
              "no slowdown or notable stall stands out in " + run_time_text(history.logged_time));
  document.lines(findings);
  document.lines(outlook);
  if (!shows_all || !is_projected) return;
  if (const Seconds stalls = history.projection->remaining_stalls;
      stalls > Seconds(0) && std::ranges::any_of(history.stalls, &StallGroup::recurs))
    document.line("", "includes " + run_time_text(stalls) + and_cost_text(history.price * stalls) +
                          " for future stalls, but no future restarts");
}

std::string slowdown_text(const RunHistory& history) {
  const LevelChange* const change = history.lasting_slowdown();
  if (change == nullptr) return "";
  const double ratio = history.levels.current / change->before;
  const bool is_one_jump = !change->is_gradual && change->after == history.levels.current;
  const std::string amount = ratio < 2 ? printed("%.0f %% longer", 100 * (ratio - 1))
                                       : printed("%.1f times as long", ratio);
  const char* const link = is_one_jump ? " since " : ratio < 2 ? " than before " : " as before ";
  return "Steps take " + amount + link + numbered_step(change->step) + ".";
}

Datum history_figures(const RunHistory& history) {
  const auto stall = [&](const StallGroup& group) { return stall_figures(group, history); };
  Figures figures;
  if (!history.series.empty())
    figures = {{"slows_down", history.slows_down()},
               {"logged_s", history.logged_time},
               {"current_step_s", history.levels.current},
               {"untimed_per_step_s", history.untimed_per_step},
               {"changes", list_of(history.levels.changes, level_change_figures)},
               {"stalls", list_of(history.stalls, stall)}};
  if (history.projection) figures.add("projection", projection_figures(*history.projection));
  return when(!figures.all().empty(), figures);
}

}  // namespace stepcast
