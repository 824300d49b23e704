#include "sim/apps/html/pages/search_page.h"

#include <algorithm>

#include "sim/apps/choose/search/plan_table.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/plot.h"
#include "sim/base/messages/audience.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/report/training_cost.h"

namespace stepcast {
namespace {

double memory_share(const FoundPlan& plan) {
  return plan.report->memory[plan.report->fullest_stage].share();
}

TrainingCost cost_of_plan(const SearchResult& result, const FoundPlan& plan) {
  return training_cost(result.questions[plan.question], *plan.report);
}

/// Draws a scatter plot of the plans, with the step time on the x axis and `figure(plan)` on the y
/// axis. The axes do not cover the 90 % prediction intervals, which are far wider than the
/// differences between plans and mostly reflect an error common to all of them.
template <typename Figure>
void add_scatter(Page& page, const std::vector<PlanRow>& rows, const std::string& title,
                 const Figure& figure, std::string (*label)(double)) {
  std::vector<double> times, figures;
  for (const PlanRow& row : rows) {
    times.push_back(row.plan->expected_step_time.value());
    figures.push_back(figure(*row.plan));
  }
  // Extend the time axis to at least (1 + kSearchMargin) times the first plan's step time. A
  // narrower axis would exaggerate differences that are smaller than the search's error margin.
  times.push_back(times.front() * (1 + kSearchMargin));
  Plot plot(range_around(times), range_around(figures), label, {"step time", title});
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const Plan& plan = rows[i].plan->plan;
    plot.dot(times[i], figures[i], rows[i].colour,
             counted(plan.world_size(), "GPU") + ", " + shown_fields(to_text(plan)) + ": " +
                 to_text(Seconds(times[i])),
             std::to_string(rows[i].number));
  }
  plot.add_to(page, "step time of each plan versus its " + title);
}

void add_plan_chart(Page& page, const std::vector<PlanRow>& rows) {
  add_scatter(page, rows, "peak memory, as a share of GPU memory", memory_share, share_label);
  std::vector<std::pair<std::string, std::size_t>> legend = {
      {"recommended", kBestPlanColour},
      {"statistically tied", kTiedPlanColour},
      {"worse", kWorsePlanColour},
      {"yours", kOwnPlanColour}};
  std::erase_if(legend, [&](const auto& entry) {
    return std::ranges::count(rows, entry.second, &PlanRow::colour) == 0;
  });
  page.legend(legend);
}

/// Plots the rental cost against the step time. The plot is skipped if only one GPU count was
/// searched, because the cost is then simply proportional to the time.
void add_rents(Page& page, const SearchResult& result, const std::vector<PlanRow>& rows) {
  const auto rent = [&](const FoundPlan& plan) { return cost_of_plan(result, plan).rent.value(); };
  if (result.questions.size() == 1 ||
      std::ranges::any_of(rows, [&](const PlanRow& row) { return rent(*row.plan) == 0; }))
    return;
  page.heading("Step time versus rent");
  add_scatter(page, rows, "rent for " + cost_of_plan(result, *rows.front().plan).amount + " (USD)",
              rent, money_label);
}

void add_all_plans(Page& page, const SearchResult& result) {
  page.heading(printed("All plans within %g %% of the best", 100 * result.within));
  std::vector<TableRow> rows;
  for (const FoundPlan& found : result.plans)
    rows.push_back({counted(result.questions[found.question].num_gpus, "GPU"),
                    to_text(found.expected_step_time),
                    printed("%+.1f %%", 100 * (found.figure / result.plans.front().figure - 1)),
                    shown_fields(to_text(found.plan))});
  page.long_table("Filter (such as tp 4, interleaved)", {"on", "step", "vs. best", "plan"}, rows,
                  3);
}

}  // namespace

std::string search_page(const SearchResult& result, const Document& document) {
  const std::vector<PlanRow> rows = shown_plans(result);
  return document_page(document, {{"plans", [&](Page& page) { add_plan_chart(page, rows); }},
                                  {"more plans", [&](Page& page) {
                                     add_rents(page, result, rows);
                                     if (!result.plans.back().report) add_all_plans(page, result);
                                   }}});
}

}  // namespace stepcast
