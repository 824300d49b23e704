#include "sim/report/training_cost.h"

#include "sim/base/messages/audience.h"
#include "sim/base/printed.h"
#include "sim/base/text/human_text.h"
#include "sim/predict/result/money.h"
#include "sim/report/owned_cost.h"

namespace stepcast {
namespace {

Dollars with_billed_network(const Scenario& scenario, Dollars rent, Dollars network) {
  return billed_network_price(scenario) > DollarsPerHour{} ? rent + network : rent;
}

}  // namespace

TrainingCost training_cost(const Scenario& scenario, const Report& report) {
  const double count = report.facts->counts_tokens() ? 1e12 : 1e9;
  const std::string amount = report.run ? run_length_text(scenario.run, report.facts->unit)
                                        : count_text(count) + " " + report.facts->unit;
  if (report.run && !report.run->ends) return {.amount = amount, .ends = false};
  if (report.run)
    return {.amount = amount,
            .time = report.run->time,
            .rent = with_billed_network(scenario, report.run->rent, report.run->network),
            .energy = report.run->energy};
  const double steps = report.steps_per_trillion_tokens * (count / 1e12);
  return {
      .amount = amount,
      .time = report.expected_step_time * steps,
      .rent = is_owned(scenario.topology) ? Dollars(0) : money_per_step(scenario, report) * steps,
      .energy = report.energy_per_step * steps};
}

Dollars money_of_training(const Scenario& scenario, const Report& report) {
  const TrainingCost cost = training_cost(scenario, report);
  const auto owned = owned_cost(scenario, report);
  if (!owned) return cost.rent;
  return report.run ? owned->run : owned->per_step * (cost.time / report.expected_step_time);
}

Dollars money_per_step(const Scenario& scenario, const Report& report) {
  if (const auto owned = owned_cost(scenario, report)) return owned->per_step;
  return with_billed_network(scenario, report.rent_per_step, report.network_per_step);
}

std::string allowance_text(const WholeRun& run) {
  if (!run.ends || run.allowance_share() < 0.005) return "";
  return duration_text(run.modeled_time()) +
         printed(" of training plus %.0f %% for delays", 100 * run.allowance_share()) +
         or_for_buyer(" (--allowance)");
}

}  // namespace stepcast
