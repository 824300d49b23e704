#include "sim/html/pages/search_page.h"

#include <algorithm>
#include <sstream>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/version.h"
#include "sim/html/pages/page.h"
#include "sim/html/pages/plot.h"
#include "sim/model/composition.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/search/search_text.h"

namespace stepcast {
namespace {

/// What is drawn of a plan.
struct Dot {
  double time = 0, low = 0, high = 0, memory = 0, rent = 0;
  std::size_t colour = 0;
  std::string name;
};

/// Draws the step to the right, with a line where it lies in nine of ten cases, and a figure from 0
/// to `most` upwards.
Plot scatter(const std::vector<Dot>& dots, double Dot::*figure, double most,
             std::string (*label)(double)) {
  Plot plot(
      {std::ranges::min(dots, {}, &Dot::low).low, std::ranges::max(dots, {}, &Dot::high).high},
      {0, most}, label);
  for (const Dot& dot : dots)
    plot.dot(dot.time, {dot.low, dot.high}, std::min(dot.*figure, most), dot.colour, dot.name);
  return plot;
}

/// Best, tied with it, behind it, the user's own.
enum Standing : std::uint8_t { kBest = 2, kTied = 0, kBehind = 6, kOwn = 1 };

void add_plan(const SearchResult& result, const FoundPlan& found, Standing standing,
              std::vector<Dot>& dots, std::vector<TableRow>& rows) {
  const Report& report = *found.report;
  const StageMemory& stage = report.memory[report.fullest_stage];
  const std::int64_t gpus = result.questions[found.question].num_gpus;
  const std::string plan = to_text(found.plan);
  const Dollars rent = report.rent_per_step * report.steps_per_trillion_tokens;
  dots.push_back({.time = found.step_time.value(),
                  .low = report.step_time_low.value(),
                  .high = report.step_time_high.value(),
                  .memory = stage.share(),
                  .rent = rent.value(),
                  .colour = standing,
                  .name = counted(gpus, "GPU") + ", " + plan + ": " + to_text(found.step_time)});
  const double behind = found.figure / result.plans.front().figure - 1;
  rows.push_back({standing == kOwn    ? "yours"
                  : standing == kBest ? "best"
                  : standing == kTied ? "tied"
                                      : "worse",
                  std::to_string(gpus), to_text(found.step_time),
                  to_text(report.step_time_low) + " to " + to_text(report.step_time_high),
                  printed("%+.1f %%", 100 * behind), rent > Dollars(0) ? to_text(rent) : "",
                  printed("%.0f %%", 100 * stage.share()), plan});
}

/// On one number of GPUs the rent says no more than the time.
void add_rents(Page& page, const std::vector<Dot>& dots, const Model& model) {
  const double most = std::ranges::max(dots, {}, &Dot::rent).rent;
  if (most == 0) return;
  page.heading("Step time versus rent for 1e12 " + counted_in(model));
  const auto label = [](double rent) { return to_text(Dollars(rent)); };
  scatter(dots, &Dot::rent, most, label).add_to(page, "step time of each plan versus its rent");
}

void add_all_plans(Page& page, const SearchResult& result) {
  page.heading(printed("All plans within %g %% of the best", 100 * result.within));
  std::vector<TableRow> rows;
  for (const FoundPlan& found : result.plans)
    rows.push_back({counted(result.questions[found.question].num_gpus, "GPU"),
                    to_text(found.step_time),
                    printed("%+.1f %%", 100 * (found.figure / result.plans.front().figure - 1)),
                    to_text(found.plan)});
  page.long_table("Filter (such as tp 4, interleaved)", {"on", "step", "vs. best", "plan"}, rows,
                  3);
}

}  // namespace

std::string search_page(const SearchResult& result) {
  const Scenario& scenario = result.questions.front();
  Page page("Plans for " + scenario.name);
  page.paragraph(scenario.model.name + " on " + scenario.topology.name + ", " +
                 scenario.stack.name + ", global batch " +
                 batch_text(scenario.model, scenario.training));
  if (!result.plans.empty()) {
    std::vector<Dot> dots;
    std::vector<TableRow> rows;
    for (const FoundPlan& found : result.plans)
      if (found.report)
        add_plan(result, found, rows.empty() ? kBest : found.tied ? kTied : kBehind, dots, rows);
    if (result.own && result.own->found && result.own->found->report)
      add_plan(result, *result.own->found, kOwn, dots, rows);
    const FoundPlan& best = result.plans.front();
    page.cards({{"best plan", to_text(best.step_time), to_text(best.plan)}});
    scatter(dots, &Dot::memory, 1, share_label)
        .add_to(page, "step time of each plan versus its peak memory");
    page.legend(
        {{"best", kBest}, {"statistically tied", kTied}, {"worse", kBehind}, {"yours", kOwn}});
    page.paragraph(
        "Horizontal axis: step time with its 90 % interval. Vertical axis: peak memory as a "
        "fraction of GPU capacity.");
    page.table({"", "GPUs", "step", "90 %", "vs. best", "1e12 " + counted_in(scenario.model),
                "memory", "plan"},
               rows, 7);
    if (result.questions.size() > 1) add_rents(page, dots, scenario.model);
    if (!result.plans.back().report) add_all_plans(page, result);
  }
  std::istringstream lines(certificate_text(result));
  for (std::string line; std::getline(lines, line);)
    page.paragraph(line.substr(line.find_first_not_of(' ')));
  page.paragraph("stepcast " + std::string(stepcast_version()));
  return page.text();
}

}  // namespace stepcast
