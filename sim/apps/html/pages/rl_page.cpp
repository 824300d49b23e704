#include "sim/apps/html/pages/rl_page.h"

#include <algorithm>
#include <utility>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/plot.h"
#include "sim/apps/rl/rl/rl_report.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// Draws the timeline of an RL step. Each phase has its own row, since phases may overlap.
void add_phase_timeline(Page& page, const RlSettings& rl, const RlEstimate& expected) {
  constexpr int kRowHeight = 26, kLabelWidth = 220;
  const TimeAxis axis(0, expected.step_time.value(), kLabelWidth);
  std::string svg;
  int y = 0;
  Seconds begin;
  for (const RlPhase phase : kRlPhases) {
    const Seconds time = expected.phases[phase];
    if (time == Seconds(0)) continue;
    const std::string label(kPhaseLabels[phase]);
    const double left = axis.x_of(begin.value());
    const double width = std::max(axis.x_of((begin + time).value()) - left, 1.0);
    svg += svg_text(0, y + 15, label) +
           svg_bar(left, y, width, 20, phase, label + ", " + to_text(time));
    y += kRowHeight;
    if (phase != kGeneration || rl.staleness == 0) begin += time;
  }
  page.drawing(kDrawingWidth, y + kAxisHeight, "The phases of one step over time",
               svg + axis.labels(y, "time in the step"));
}

}  // namespace

Answer rl_answer(const RlScenario& scenario, const RlPrediction& prediction,
                 std::function<Document(Detail)> document) {
  const auto chart = [&](Page& page) {
    add_phase_timeline(page, scenario.rl, prediction.expected);
  };
  return {.schema = "stepcast.rl/2",
          .figures = rl_figures(scenario, prediction),
          .rows = "phases",
          .document = std::move(document),
          .page = [chart](const Document& text) {
            return document_page(text, {{"phases", chart}});
          }};
}

}  // namespace stepcast
