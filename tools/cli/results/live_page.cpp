#include "tools/cli/results/live_page.h"

#include <cmath>
#include <utility>
#include <vector>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/run_chart.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "tools/cli/results/live_verdict.h"

namespace stepcast {
namespace {

void add_losses(Page& page, const LiveRun& run, const std::vector<double>& losses) {
  Curve curve{.name = "loss", .points = {}};
  for (std::size_t step = 0; step < losses.size(); ++step)
    if (std::isfinite(losses[step]))
      curve.points.emplace_back(static_cast<double>(first_step(run)) + static_cast<double>(step),
                                losses[step]);
  if (curve.points.size() < 2) return;
  page.heading("Loss");
  const std::string says = printed("from %.4f at first to %.4f at last",
                                   curve.points.front().second, curve.points.back().second);
  page.picture(chart_svg("loss by step",
                         {{.x_label = "step", .y_label = "loss", .curves = {std::move(curve)}}}),
               says);
  page.paragraph("The loss goes " + says + ".");
}

void add_parts(Page& page, const char* title, const std::vector<ComparedPart>& parts) {
  if (parts.empty()) return;
  page.heading(title);
  std::vector<TableRow> rows;
  for (const ComparedPart& part : parts) {
    const bool both = part.predicted > Seconds(0) && part.measured > Seconds(0);
    rows.push_back({part.name, to_text(part.predicted), to_text(part.measured),
                    both ? printed("%+.1f %%", 100 * part.error()) : "-"});
  }
  page.table({"", "simulated", "measured", "error"}, rows);
}

void add_comparison(Page& page, const LiveComparison& comparison) {
  if (!comparison.not_measurable.empty()) {
    page.paragraph("Not measurable now: " + comparison.not_measurable);
    return;
  }
  page.cards(
      {{"step, simulated", to_text(comparison.predicted),
        to_text(comparison.predicted_warm) + " with warm caches, " +
            to_text(comparison.predicted_cold) + " with cold ones"},
       {"step, measured", to_text(comparison.measured),
        "q10 " + to_text(comparison.measured_q10) + ", q90 " + to_text(comparison.measured_q90)},
       {"error", printed("%+.1f %%", 100 * comparison.error),
        "over " + counted(static_cast<std::int64_t>(comparison.rounds_used), "round")}});
  add_parts(page, "Most of the difference", comparison.parts.worst);
  add_parts(page, "Kernels by phase", comparison.parts.phases);
  add_parts(page, "Kernels by class", comparison.parts.classes);
  add_parts(page, "Communication and waiting", comparison.parts.exposed);
}

void add_steps(Page& page, const std::vector<double>& seconds) {
  if (seconds.empty()) return;
  page.cards({{"step, measured", to_text(Seconds(median(seconds))),
               "median of " + std::to_string(seconds.size())}});
}

void add_compared_memory(Page& page, const std::vector<ComparedMemory>& memory) {
  if (memory.empty()) return;
  page.heading("Memory at its peak");
  std::vector<TableRow> rows;
  for (const ComparedMemory& rank : memory)
    rows.push_back({rank.name, to_text(rank.predicted), to_text(rank.measured),
                    rank.predicted == rank.measured ? "to the byte" : "differs"});
  page.table({"", "predicted", "measured", ""}, rows, 3);
}

void add_training(Page& page, const LiveRun& run) {
  page.paragraph(counted(static_cast<std::int64_t>(run.outcome.ranks.size()), "rank") + " on " +
                 run.device + ": " + to_text(run.scenario.plan));
  for (const Note& assumption : run.assumptions) page.paragraph("Note: " + assumption.text);
  if (!run.outcome.failure.empty()) page.paragraph("Ended early: " + run.outcome.failure);
  if (run.comparison)
    add_comparison(page, *run.comparison);
  else if (run.assessments.empty())
    add_steps(page, live_step_times(run).seconds);
  add_losses(page, run, run.outcome.losses(run.job));
  add_compared_memory(page, run.memory);
}

}  // namespace

std::string live_page(const LiveRun& run) {
  Document document = live_verdict_document(run, Detail::kPage);
  document.heading(run.scenario.name + ", trained live");
  document.figure("training");
  const auto add_chart = [&](Page& page) {
    add_run_chart(page, *run.assessments.front().run, run.assessments.front().history);
  };
  return document_page(
      document, {{"steps", add_chart}, {"training", [&](Page& page) { add_training(page, run); }}});
}

}  // namespace stepcast
