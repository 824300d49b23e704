// Writes the result of a search as JSON and CSV.
#include "sim/apps/choose/search/plan_table.h"
#include "sim/apps/choose/search/search_text.h"
#include "sim/apps/choose/search/support.h"
#include "sim/base/csv/csv_line.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/facts.h"
#include "sim/predict/result/money.h"
#include "sim/report/evidence_report.h"
#include "sim/report/facts_report.h"
#include "sim/report/owned_cost.h"
#include "sim/report/report_json.h"
#include "sim/report/training_cost.h"

namespace stepcast {
namespace {

void write_found(JsonWriter& json, const SearchResult& result, const std::vector<PlanRow>& rows,
                 const FoundPlan& found) {
  json.begin_object();
  json.member("num_gpus", result.questions[found.question].num_gpus);
  write_economies(json, result.economies[found.question]);
  json.key("plan");
  write_plan(json, found.plan);
  json.member("step_time_s", found.step_time.value());
  if (!found.report) json.member("expected_step_time_s", found.expected_step_time.value());
  if (!result.plans.empty())
    json.member("relative_to_best", found.figure / result.plans.front().figure - 1);
  json.member("out_of_memory_chance", found.risk);
  json.member("bound_s", found.bound.step_time.value());
  json.member("bound_by", name_of(found.bound.line));
  if (found.report) {
    const Report& report = *found.report;
    const StageMemory& stage = report.memory[report.fullest_stage];
    json.member("row", row_of(rows, found));
    json.member("tied", found.tied);
    json.member("probability_better", found.chance);
    write_members(json, step_time_figures(report));
    json.member("is_supported", is_supported(report));
    write_members(json, {{"evidence", evidence_figures(report)}});
    json.member("reserved_memory_bytes", stage.reserved.value());
    json.member("memory_capacity_bytes", stage.capacity.value());
    json.member("causal_mfu", report.causal_mfu());
    json.member("tokens_per_s", report.tokens_per_s);
    json.member("expected_mfu", report.expected_mfu());
    json.member("expected_tokens_per_s", report.expected_tokens_per_s());
    json.member("fit", name_of(report.fit));
    json.member("expected_cost_per_step_usd",
                money_per_step(result.questions[found.question], report).value());
    json.member("rent_per_step_usd", report.rent_per_step.value());
    const auto owned = owned_cost(result.questions[found.question], report);
    if (owned) json.member("owned_cost_per_step_usd", owned->per_step.value());
    json.member("energy_per_step_j", report.energy_per_step.value());
    if (report.run && report.run->ends) {
      json.member("run_time_s", report.run->time.value());
      json.member("run_rent_usd", report.run->rent.value());
      if (billed_network_price(result.questions[found.question]) > DollarsPerHour{})
        json.member("run_network_usd", report.run->network.value());
      if (owned) json.member("run_owned_cost_usd", owned->run.value());
    }
  }
  json.end_object();
}

void write_own(JsonWriter& json, const SearchResult& result, const std::vector<PlanRow>& rows) {
  const OwnPlan& own = *result.own;
  json.key("own");
  if (own.found) return write_found(json, result, rows, *own.found);
  json.begin_object();
  json.key("plan");
  write_plan(json, result.questions.front().plan);
  if (own.too_large) {
    json.member("reserved_memory_bytes", own.too_large->reserved.value());
    json.member("memory_capacity_bytes", own.too_large->capacity.value());
  }
  json.key("refused");
  json.begin_array();
  for (const Problem& problem : own.refused) json.value(problem.path + " " + problem.message);
  json.end_array();
  json.end_object();
}

}  // namespace

std::string search_csv(const SearchResult& result) {
  std::string text =
      "num_gpus,tp,pp,dp,cp,ep,virtual_stages,micro_batch_size,zero_stage,schedule,step_time_s,"
      "step_time_low_s,step_time_high_s,reserved_memory_bytes,rent_per_step_usd,plan,"
      "expected_step_time_s\n";
  for (const FoundPlan& found : result.plans) {
    const Plan& plan = found.plan;
    std::vector<std::string> cells;
    for (const std::int64_t number :
         {plan.world_size(), plan.tp, plan.pp, plan.dp, plan.cp, plan.experts.ranks,
          plan.virtual_stages, plan.micro_batch_size, plan.zero_stage})
      cells.push_back(std::to_string(number));
    cells.insert(cells.end(), {plan.schedule, number_text(found.step_time.value())});
    if (const std::optional<Report>& report = found.report)
      cells.insert(
          cells.end(),
          {number_text(report->step_time_low.value()), number_text(report->step_time_high.value()),
           std::to_string(report->memory[report->fullest_stage].reserved.value()),
           number_text(report->rent_per_step.value())});
    else
      cells.resize(cells.size() + 4);
    cells.insert(cells.end(), {to_text(plan), number_text(found.expected_step_time.value())});
    text += csv_line(cells);
  }
  return text;
}

std::string search_json(const SearchResult& result) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.search/1");
  const Scenario& scenario = result.questions.front();
  json.member("scenario", scenario.name);
  json.member("model", scenario.model.name);
  json.member("topology", scenario.topology.name);
  json.member("stack", scenario.stack.name);
  write_members(json,
                memory_assumption_figures(workload_facts(
                    result.questions[result.plans.empty() ? 0 : result.plans.front().question])));
  write_members(json, own_run_figures(scenario));
  const std::vector<WeakGround> grounds = weak_grounds_of_winner(result);
  write_warnings(json, with_notes(scenario.coded_input_warnings, grounds));
  write_weak_grounds(json, grounds);
  json.member("goal", name_of(result.goal));
  if (result.value_per_day > Dollars(0))
    json.member("value_per_day_usd", result.value_per_day.value());
  json.member("within", result.within);
  json.member("complete", result.complete);
  if (!result.complete) json.member("least_left", result.least_left);
  json.member("exact", result.is_exact);
  json.member("headroom", result.headroom);
  json.member("hidden_variants", result.variants);
  json.key("counts");
  json.begin_object();
  json.member("plans", result.counts.plans);
  json.member("too_large", result.counts.too_large);
  json.member("bounded", result.counts.bounded);
  json.member("estimated", result.counts.estimated);
  json.member("simulated", result.counts.simulated);
  json.member("failed", result.counts.failed);
  json.member("left", result.counts.left);
  json.end_object();
  const std::vector<PlanRow> rows = shown_plans(result);
  json.key("plans");
  json.begin_array();
  for (const FoundPlan& plan : result.plans) write_found(json, result, rows, plan);
  json.end_array();
  json.key("best_by_gpus");
  json.begin_array();
  for (const std::optional<FoundPlan>& plan : result.best_of_question)
    if (plan) write_found(json, result, rows, *plan);
  json.end_array();
  json.key("alternatives");
  json.begin_array();
  for (const FoundPlan& plan : result.alternatives) write_found(json, result, rows, plan);
  json.end_array();
  if (result.supported) {
    json.key("best_supported");
    write_found(json, result, rows, *result.supported);
  }
  if (result.riskier) {
    json.key("riskier");
    write_found(json, result, rows, *result.riskier);
  }
  if (result.own) write_own(json, result, rows);
  if (const Seconds measured = measured_own_step(result); measured > Seconds(0))
    json.member("own_measured_step_time_s", measured.value());
  json.end_object();
  return json.text();
}

}  // namespace stepcast
