#include "sim/apps/html/pages/run_chart.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/plot.h"
#include "sim/apps/judge/verdict/history/run_history.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

constexpr std::size_t kMeasuredRunColour = 0, kPredictedBandColour = 2, kLevelChangeColour = 7;

using RunLegendEntry = std::pair<std::string, std::size_t>;

RunLegendEntry marker_style(const SeriesPoint& point) {
  constexpr std::array kNames = {"stall", "warm-up", "evaluation", "checkpoint", "restart"};
  constexpr std::array<std::size_t, 5> kColours = {3, 6, 4, 1, 9};
  if (point.is_ordinary()) return {"measured", kMeasuredRunColour};
  const auto kind = static_cast<std::size_t>(point.kind);
  return {kNames[kind], kColours[kind]};
}

double step_position(const SeriesPoint& point) { return static_cast<double>(point.last_step); }

/// Returns the largest step time that the y axis must show. Stalls extend the axis only as far as
/// the ordinary steps and the interval stay readable.
double highest_shown_time(const RunHistory& history, const JudgedValue& time) {
  constexpr double kHeadroom = 1.6;
  std::vector<double> ordinary;
  for (const SeriesPoint& point : history.series)
    if (point.is_ordinary()) ordinary.push_back(point.per_step());
  const double needed =
      std::max({time.high, percentile(ordinary, 0.99), history.levels.current.value()});
  double highest = needed;
  for (const SeriesPoint& point : history.series)
    if (point.per_step() <= kHeadroom * needed) highest = std::max(highest, point.per_step());
  return 1.02 * highest;
}

/// Draws the ordinary steps as a curve that breaks where the step counter goes back. In a long
/// series, each group of neighbors is drawn as its fastest and its slowest interval.
void draw_ordinary_steps(Plot& plot, const StepSeries& series) {
  constexpr std::size_t kMostGroups = 500;
  const std::size_t group_size = series.size() / kMostGroups + 1;
  std::vector<std::pair<double, double>> curve;
  for (std::size_t begin = 0; begin < series.size(); begin += group_size) {
    std::vector<const SeriesPoint*> group;
    for (std::size_t i = begin; i < std::min(begin + group_size, series.size()); ++i)
      if (series[i].is_ordinary()) group.push_back(&series[i]);
    if (group.empty()) continue;
    const auto [fastest, slowest] = std::ranges::minmax(group, {}, &SeriesPoint::per_step);
    for (const SeriesPoint* point : std::set{fastest, slowest}) {
      if (!curve.empty() && step_position(*point) < curve.back().first)
        plot.curve(std::exchange(curve, {}));
      curve.emplace_back(step_position(*point), std::min(point->per_step(), plot.top()));
    }
  }
  plot.curve(curve);
}

/// Marks stalls, clipped values and all intervals of a short series, and returns their legend.
/// Among close neighbors of one kind, only the slowest is marked.
std::set<RunLegendEntry> draw_step_markers(Plot& plot, const StepSeries& series) {
  constexpr std::size_t kMostOfKind = 80;
  std::map<std::pair<RunLegendEntry, std::size_t>, const SeriesPoint*> marked;
  for (std::size_t i = 0; i < series.size(); ++i) {
    const SeriesPoint& point = series[i];
    if (point.is_ordinary() && series.size() > kMostOfKind && point.per_step() <= plot.top())
      continue;
    const SeriesPoint*& slowest = marked[{marker_style(point), i * kMostOfKind / series.size()}];
    if (slowest == nullptr || point.per_step() > slowest->per_step()) slowest = &point;
  }
  std::set<RunLegendEntry> legend;
  for (const auto& [key, point] : marked) {
    const auto& [name, colour] = key.first;
    plot.marker(step_position(*point), point->per_step(), colour,
                name + ", step " + with_thousands(step_position(*point)) + ": " +
                    to_text(Seconds(point->per_step())) + " per step");
    if (!point->is_ordinary()) legend.insert(key.first);
  }
  return legend;
}

/// Draws a line at each change of level. Only one gets a label, so that labels cannot overlap.
void draw_level_changes(Plot& plot, const RunHistory& history, const ShownUnit& unit) {
  const std::vector<LevelChange>& changes = history.levels.changes;
  const LevelChange* const labeled =
      history.slows_down() ? history.lasting_slowdown() : changes.data();
  for (const LevelChange& change : changes) {
    const std::string label = std::string(change.is_gradual      ? "drift"
                                          : change.is_slowdown() ? "slowdown"
                                                                 : "speedup") +
                              ": " + unit.range(change.before.value(), change.after.value());
    plot.event(static_cast<double>(change.step), kLevelChangeColour,
               &change == labeled ? label : "");
    if (change.end_step) plot.event(static_cast<double>(*change.end_step), kLevelChangeColour);
  }
}

void add_series_chart(Page& page, const RunHistory& history, const JudgedValue& time) {
  const StepSeries& series = history.series;
  const auto [first, last] = std::ranges::minmax(series, {}, &SeriesPoint::last_step);
  const ShownUnit unit = unit_of_step(Seconds(std::max(time.measured, time.predicted)));
  // The y axis has round ticks in seconds, which would not be round in minutes or hours.
  const ShownUnit y_unit = unit.size > 1 ? ShownUnit{1, "s"} : unit;
  constexpr double kLeastSpan = 5;  // A shorter x axis would have ticks between steps.
  const auto left = static_cast<double>(std::max<std::int64_t>(first.first_step(), 0));
  Plot plot({left, std::max(step_position(last), left + kLeastSpan)},
            {0, highest_shown_time(history, time)},
            [&](double seconds) { return number_text(seconds / y_unit.size, 6); },
            {"step", "time per step (" + y_unit.name + ")",
             last.last_step < 100000 ? ShownUnit{1, ""} : ShownUnit{1000, "thousands"}});
  plot.band({time.low, time.high}, kPredictedBandColour);
  draw_level_changes(plot, history, unit);
  draw_ordinary_steps(plot, series);
  plot.limit(time.predicted);
  std::vector<RunLegendEntry> legend = {{"measured", kMeasuredRunColour},
                                        {"predicted, with 90 % interval", kPredictedBandColour}};
  for (const RunLegendEntry& entry : draw_step_markers(plot, series)) legend.push_back(entry);
  if (!history.levels.changes.empty()) legend.emplace_back("change", kLevelChangeColour);
  plot.add_to(page,
              "Time of each step: " + time_verdict_text(time) + ". " + slowdown_text(history));
  page.legend(legend);
  const SeriesPoint slowest = std::ranges::max(series, {}, &SeriesPoint::per_step);
  if (slowest.per_step() > plot.top())
    page.paragraph("Triangles mark times above the chart, up to " +
                   to_text(Seconds(slowest.per_step())) + " at step " +
                   with_thousands(step_position(slowest)) + ".");
}

/// A row of a chart that compares single values. `range` is shaded unless it is empty.
struct ComparedValue {
  std::string name;
  double value;
  std::size_t colour;
  Plot::Range range = {};
  std::string range_name = {};
};

ComparedValue predicted_value_row(const JudgedValue& value) {
  return {"predicted", value.predicted, kPredictedBandColour, {value.low, value.high}, "90 %"};
}

void add_compared_values(Page& page, const std::string& title, const ShownUnit& unit,
                         const std::vector<ComparedValue>& rows) {
  constexpr int kLeft = 10, kRowHeight = 42;
  double highest = 0;
  for (const ComparedValue& row : rows) highest = std::max({highest, row.value, row.range.high});
  const TimeAxis axis(0, highest, kLeft, unit);
  std::string svg, description = title;
  int y = 0;
  for (const ComparedValue& row : rows) {
    std::string label = row.name + " " + unit.text(row.value);
    svg += printed("<path class=\"axis\" d=\"M%d %dH%d\"/>\n", kLeft, y + 31, kDrawingWidth);
    if (const auto [low, high] = row.range; high > low) {
      label += " (" + row.range_name + ": " + unit.range(low, high) + ")";
      svg += printed(
          "<path d=\"M%.1f %dH%.1f\" stroke=\"var(--c%zu)\" stroke-width=\"14\" "
          "opacity=\".35\"/>\n",
          axis.x_of(low), y + 31, axis.x_of(high), row.colour);
    }
    svg += svg_dot(axis.x_of(row.value), y + 31, 5, row.colour, row.name) +
           svg_text(kLeft, y + 19, label);
    description += "; " + label;
    y += kRowHeight;
  }
  page.drawing(kDrawingWidth, y + kAxisHeight, description, svg + axis.labels(y, title));
}

void add_single_time_chart(Page& page, const Published& measured, const JudgedValue& time) {
  const Plot::Range spread = {measured.step_time_p10.value(), measured.step_time_p90.value()};
  add_compared_values(page, "time per step",
                      unit_of_step(Seconds(std::min(time.measured, time.predicted))),
                      {{"measured", time.measured, kMeasuredRunColour, spread, "P10 to P90"},
                       predicted_value_row(time)});
}

void add_measured_memory_chart(Page& page, const Verdict& verdict, Bytes capacity) {
  constexpr std::size_t kCapacityColour = 6;
  const char* const name = verdict.out_of_memory ? "out of memory at"
                           : verdict.partial_memory == PartialMemory::kNo
                               ? "measured"
                               : "measured (not comparable)";
  const JudgedValue& memory = *verdict.memory;
  std::vector<ComparedValue> rows = {{name, memory.measured, kMeasuredRunColour},
                                     predicted_value_row(memory)};
  // A capacity far above both values would leave them indistinguishable.
  constexpr double kFarthestCapacity = 10;
  if (const auto limit = static_cast<double>(capacity.value());
      limit < kFarthestCapacity * std::max(memory.measured, memory.high))
    rows.push_back({"capacity", limit, kCapacityColour});
  const Bytes smaller(static_cast<std::int64_t>(std::min(memory.measured, memory.predicted)));
  add_compared_values(page, "peak memory per GPU", unit_of_size(smaller), rows);
}

}  // namespace

void add_run_chart(Page& page, const MeasuredRun& run, const RunHistory& history) {
  const Verdict verdict = run.verdict();
  if (verdict.time && history.series.size() > 1)
    add_series_chart(page, history, *verdict.time);
  else if (verdict.time)
    add_single_time_chart(page, run.scenario.published, *verdict.time);
  if (verdict.memory) add_measured_memory_chart(page, verdict, run.report.memory_capacity);
}

}  // namespace stepcast
