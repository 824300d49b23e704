#include "sim/search/plan_table.h"

#include <algorithm>
#include <functional>

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

struct PlanColumn {
  std::string title;
  std::function<std::string(const FoundPlan&)> cell;
};

/// The time and the rent of the run's tokens, or of 10^12; energy where there are no prices.
std::string duration_cell(const Report& report) {
  if (!report.run)
    return duration_text(report.expected_step_time * report.steps_per_trillion_tokens);
  return report.run->ends ? duration_text(report.run->time) : "never ends";
}
std::string cost_cell(const Report& report) {
  if (report.run && !report.run->ends) return "";
  const double steps = report.steps_per_trillion_tokens;
  const Dollars rent = report.run ? report.run->rent : report.rent_per_step * steps;
  if (rent > Dollars(0)) return count_text(rent.value()) + " USD";
  return to_text(report.run ? report.run->energy : report.energy_per_step * steps);
}

std::vector<PlanColumn> plan_columns(const SearchResult& result, const std::vector<PlanRow>& rows) {
  std::vector<PlanColumn> columns;
  const auto degree = [&](const char* title, bool always, std::int64_t (*of)(const Plan&)) {
    const auto is_used = [&](const PlanRow& row) { return of(row.plan->plan) > 1; };
    if (always || std::ranges::any_of(rows, is_used))
      columns.push_back({title, [of](const FoundPlan& f) { return std::to_string(of(f.plan)); }});
  };
  if (result.questions.size() > 1)
    degree("GPUs", true, [](const Plan& p) { return p.world_size(); });
  const bool splits_model = !is_data_parallel_only(result.techniques.framework);
  degree("TP", splits_model, [](const Plan& p) { return p.tp; });
  degree("PP", splits_model, [](const Plan& p) { return p.pp; });
  degree("VPP", false, [](const Plan& p) { return p.virtual_stages; });
  degree("EP", false, [](const Plan& p) { return p.experts.ranks; });
  degree("CP", false, [](const Plan& p) { return p.cp; });
  degree("DP", true, [](const Plan& p) { return p.dp; });
  degree("MBS", true, [](const Plan& p) { return p.micro_batch_size; });
  const Scenario& scenario = result.questions.front();
  const std::string unit = counted_in(scenario.model);
  columns.insert(
      columns.end(),
      {{"step", [](const FoundPlan& f) { return to_text(f.expected_step_time); }},
       {"MFU",
        [](const FoundPlan& f) { return printed("%.1f %%", 100 * f.report->expected_mfu()); }},
       {unit + "/s",
        [](const FoundPlan& f) { return count_text(f.report->expected_tokens_per_s()); }},
       {"memory", [](const FoundPlan& f) { return printed("%.0f %%", 100 * f.memory_share); }},
       {scenario.run.has_length() ? run_length_text(scenario.run, unit)
                                  : count_text(1e12) + " " + unit,
        [](const FoundPlan& f) { return duration_cell(*f.report); }},
       {"cost", [](const FoundPlan& f) { return cost_cell(*f.report); }}});
  return columns;
}

/// Returns the settings that have no column, in the frameworks' words.
std::string settings_text(const Plan& plan) {
  constexpr const char* kSharding[] = {"DDP", "ZeRO-1", "ZeRO-2", "FSDP"};
  std::string text = plan.dp * plan.cp > 1 ? kSharding[plan.zero_stage] : "";
  const auto add = [&](bool applies, std::string_view setting) {
    if (applies) text += (text.empty() ? "" : ", ") + std::string(setting);
  };
  if (plan.replicas.shard_group > 0) text += " over " + std::to_string(plan.replicas.shard_group);
  add(!plan.replicas.reshard_after_forward, "no resharding");
  add(plan.pp > 1 && plan.schedule != "interleaved",
      plan.schedule == "one_f_one_b" ? "1F1B" : plan.schedule);
  add(plan.stages && plan.stages->places_layers(), "uneven stages");
  add(plan.tp_overlap > TensorOverlap::kNone, "TP overlap");
  add(plan.cp > 1, std::string(name_of(plan.cp_exchange)) + " CP");
  add(plan.experts.ranks > 1, name_of(plan.experts.dispatcher));
  add(plan.experts.overlap, "EP overlap");
  add(plan.replicas.offload != Offload::kNone, "offload");
  add(plan.replicas.offload_activations, "activation offload");
  add(plan.recompute != Recompute::kNone,
      "recompute " + recompute_text(plan.recompute, plan.recompute_detail));
  return text;
}

}  // namespace

std::vector<PlanRow> shown_plans(const SearchResult& result, bool is_numbered) {
  const auto colour = [](const FoundPlan& plan) {
    return plan.tied ? kTiedPlanColour : kWorsePlanColour;
  };
  std::vector<PlanRow> rows;
  for (const FoundPlan& plan : result.plans)
    if (plan.report)
      rows.push_back({is_numbered || rows.empty() ? std::to_string(rows.size() + 1)
                      : plan.tied                 ? "="
                                                  : "+",
                      &plan, rows.empty() ? kBestPlanColour : colour(plan)});
  int number = 0;
  for (const FoundPlan& plan : result.alternatives)
    rows.push_back({is_numbered ? "alt " + std::to_string(++number) : "alt", &plan, colour(plan)});
  if (result.supported) rows.push_back({"safer", &*result.supported, colour(*result.supported)});
  if (result.own && result.own->found && result.own->found->report)
    rows.push_back({"yours", &*result.own->found, kOwnPlanColour});
  return rows;
}

Table plan_table(const SearchResult& result, const std::vector<PlanRow>& rows) {
  const std::vector<PlanColumn> columns = plan_columns(result, rows);
  Table table{.columns = {""}, .notes_title = "other settings"};
  for (const PlanColumn& column : columns) table.columns.emplace_back(column.title);
  for (const PlanRow& plan : rows) {
    Table::Row& row = table.add({plan.mark});
    for (const PlanColumn& column : columns) row.cells.push_back(column.cell(*plan.plan));
    if (std::string text = settings_text(plan.plan->plan); !text.empty())
      row.notes = {std::move(text)};
    row.colour = plan.colour;
  }
  return table;
}

}  // namespace stepcast
