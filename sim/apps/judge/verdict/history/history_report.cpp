#include "sim/apps/judge/verdict/history/history_report.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/run/offer.h"

namespace stepcast {
namespace {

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

void write_level_change(JsonWriter& json, const LevelChange& change) {
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("step", change.step);
  json.member("before_s", change.before.value());
  json.member("after_s", change.after.value());
  json.member("gradual", change.is_gradual);
  json.member("begins_at_restart", change.begins_at_restart);
  if (change.end_step) {
    json.member("end_step", *change.end_step);
    json.member("ends_at_restart", change.ends_at_restart);
  }
  json.end_object();
}

void write_stall_group(JsonWriter& json, const StallGroup& group, const RunHistory& history) {
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("kind", stall_noun(group));
  json.member("count", group.count);
  json.member("first_step", group.first_step);
  json.member("last_step", group.last_step);
  if (group.period_steps > 0) json.member("period_steps", group.period_steps);
  if (group.period_time > Seconds(0)) json.member("period_s", group.period_time.value());
  if (group.kind == StepInterval::Kind::kRestart) json.member("lost_steps", group.lost_steps);
  json.member("mean_s", group.mean_length().value());
  json.member("total_s", group.time.value());
  json.member("share", group.time / history.logged_time);
  if (history.price > DollarsPerHour(0))
    json.member("cost_usd", (history.price * group.time).value());
  json.member("recurs", group.recurs);
  json.end_object();
}

void write_run_projection(JsonWriter& json, const RunProjection& run) {
  json.key("projection");
  json.begin_object();
  json.member("total_steps", run.total_steps);
  json.member("remaining_steps", run.remaining_steps);
  json.member("pace_s", run.pace.value());
  json.member("remaining_s", run.remaining_time.value());
  json.member("remaining_stalls_s", run.remaining_stalls.value());
  json.member("predicted_remaining_s", run.predicted_remaining_time.value());
  json.member("total_s", run.total_time.value());
  json.member("predicted_total_s", run.predicted_total_time.value());
  if (run.end_date) json.member("end_date", end_date_text(*run.end_date, 'T'));
  if (run.total_cost > Dollars(0)) {
    json.member("remaining_usd", run.remaining_cost.value());
    json.member("total_usd", run.total_cost.value());
    json.member("predicted_total_usd", run.predicted_total_cost.value());
  }
  json.end_object();
}

}  // namespace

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

void write_history(JsonWriter& json, const RunHistory& history) {
  if (history.series.empty() && !history.projection) return;
  json.key("history");
  json.begin_object();
  if (!history.series.empty()) {
    json.member("slows_down", history.slows_down());
    json.member("logged_s", history.logged_time.value());
    json.member("current_step_s", history.levels.current.value());
    json.member("untimed_per_step_s", history.untimed_per_step.value());
    json.key("changes");
    json.begin_array();
    for (const LevelChange& change : history.levels.changes) write_level_change(json, change);
    json.end_array();
    json.key("stalls");
    json.begin_array();
    for (const StallGroup& group : history.stalls) write_stall_group(json, group, history);
    json.end_array();
  }
  if (history.projection) write_run_projection(json, *history.projection);
  json.end_object();
}

}  // namespace stepcast
