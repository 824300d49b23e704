// Writes a comparison of offers in the machine-readable formats JSON and CSV.
#include <algorithm>
#include <array>
#include <iterator>

#include "sim/apps/choose/offers/decision_text.h"
#include "sim/apps/choose/offers/fabric_text.h"
#include "sim/apps/choose/offers/offers_answer.h"
#include "sim/apps/choose/offers/offers_text.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/base/csv/csv_line.h"
#include "sim/base/json_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/facts.h"
#include "sim/report/evidence_report.h"
#include "sim/report/facts_report.h"
#include "sim/report/report_json.h"
#include "sim/topology/device_labels.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {
namespace {

constexpr const char* kOwnedCostKey = "owned_cost_per_trillion_tokens_usd";

void write_offer(JsonWriter& json, const Offer& offer) {
  json.begin_object();
  json.member("name", offer.name);
  json.member("topology", offer.topology);
  for (const auto& [key, text] :
       {std::pair("provider", &offer.provider), std::pair("region", &offer.region),
        std::pair("instance", &offer.instance), std::pair("network", &offer.network)})
    if (!text->empty()) json.member(key, *text);
  json.member("term", name_of(offer.term));
  if (offer.valid_on.ok()) json.member("valid_on", to_text(offer.valid_on));
  json.member("source", offer.source);
  if (offer.market_high > DollarsPerHour{}) {
    json.member("market_low_usd_per_gpu_hour", offer.market_low.value());
    json.member("market_high_usd_per_gpu_hour", offer.market_high.value());
  }
  json.end_object();
}

/// Returns (name, value) pairs for the expected, low and high duration and cost of `plan`, and for
/// its probability of meeting the deadline and budget. The names serve as JSON keys and CSV
/// columns.
std::array<std::pair<const char*, double>, 7> range_figures(const PricedPlan& plan) {
  const auto days = [](const Bill& bill) { return bill.run.time / Seconds(86400); };
  return {{{"days", days(plan.bill)},
           {"days_low", days(plan.low)},
           {"days_high", days(plan.high)},
           {"cost_usd", plan.bill.money.value()},
           {"cost_low_usd", plan.low.money.value()},
           {"cost_high_usd", plan.high.money.value()},
           {"probability", plan.chance}}};
}

/// Returns whether the outputs have "budget_for_usd_days". That field ranks nothing, and is kept
/// for backward compatibility where the user gives a budget alone.
bool has_usd_days(const RunLimits& limits) {
  return limits.budget && (!limits.deadline || limits.is_assumed);
}
double usd_days(const PricedPlan& plan) {
  return budget_for(plan).value() * (plan.bill.run.time / Seconds(86400));
}

/// Returns the value of the output field "budget_for_usd", a cautious estimate of the run's cost.
/// For backward compatibility, it includes the cost of waiting if the user has specified what each
/// day of waiting costs (`value_per_day`).
double stated_budget(const OfferComparison& comparison, const PricedPlan& plan) {
  const bool has_days = comparison.value_per_day && !has_usd_days(comparison.limits);
  return has_days ? cautious_objective(comparison, plan) : budget_for(plan).value();
}

/// Returns the value of the output field "money_and_days_usd": the run's cost, plus the cost of
/// waiting if the user has specified what each day of waiting costs (`value_per_day`).
double money_and_days(const OfferComparison& comparison, const Bill& bill) {
  return (comparison.value_per_day ? with_days(comparison, bill.money, bill) : bill.money).value();
}

void write_left_out(JsonWriter& json, const std::vector<LeftOut>& clusters) {
  constexpr std::string_view kReasons[] = {"too_few_rented", "cannot_win", "not_rented"};
  json.key("left_out");
  json.begin_array();
  for (const LeftOut& cluster : clusters) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("topology", cluster.topology);
    json.member("label", cluster.gpu);
    json.member("reason", kReasons[static_cast<std::size_t>(cluster.reason)]);
    json.member("rented_up_to", cluster.rented_up_to);
    json.end_object();
  }
  json.end_array();
}

void write_larger_batch(JsonWriter& json, const LargerBatch& larger) {
  json.key("larger_batch");
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("global_batch_size", larger.global_batch_size);
  json.member("num_gpus", larger.num_gpus);
  json.member("days", larger.bill.run.time / Seconds(86400));
  json.member("cost_usd", larger.bill.money.value());
  json.member("meets_limits", larger.meets_limits);
  json.end_object();
}

void write_bill(JsonWriter& json, const OfferComparison& comparison, const PricedPlan& plan,
                const FoundPlan& best) {
  const WholeRun& run = plan.bill.run;
  for (const auto& [key, figure] : range_figures(plan)) json.member(key, figure);
  json.member("row", row_of(comparison, plan));
  json.member("budget_for_usd", stated_budget(comparison, plan));
  json.member("score_usd", cautious_objective(comparison, plan));
  if (has_usd_days(comparison.limits)) json.member("budget_for_usd_days", usd_days(plan));
  json.member("meets_limits", plan.meets_limits());
  json.member("reason", reason_text(comparison, plan));
  if (plan.larger_batch) write_larger_batch(json, *plan.larger_batch);
  json.member("global_batch_size", best.report->facts->global_batch_size);
  json.member("seq_len", best.report->facts->seq_len);
  json.key("plan");
  if (const auto& origin = comparison.answers[plan.answer].origin; !origin.empty()) {
    json.value(best.report->facts->plan);
    write_members(json, fact_figures(origin));
  } else {
    write_plan(json, best.plan);
  }
  std::vector<std::string> settings = comparison.answers[plan.answer].economies;
  std::ranges::copy(comparison.answers[plan.answer].settings, std::back_inserter(settings));
  write_economies(json, settings);
  if (const Report& report = *best.report; !report.memory.empty()) {
    json.member("reserved_memory_bytes", report.memory[report.fullest_stage].reserved.value());
    json.member("memory_capacity_bytes", report.memory_capacity.value());
    json.member("fit", name_of(report.fit));
  }
  json.member("step_time_s", best.step_time.value());
  write_members(json, step_time_figures(*best.report));
  json.member("expected_mfu", best.report->expected_mfu());
  write_members(json, {{"evidence", evidence_figures(*best.report)}});
  json.member("run_time_s", run.time.value());
  json.member("setup_s", run.setup.value());
  json.member("allowance_s", run.allowance.value());
  json.member("goodput", run.goodput());
  json.member("money_usd", plan.bill.money.value());
  for (const auto& [key, part] :
       {std::pair("upfront_usd", plan.bill.upfront), std::pair("storage_usd", plan.bill.storage),
        std::pair("egress_usd", plan.bill.egress),
        std::pair("due_at_start_usd", plan.bill.due_at_start),
        std::pair("capital_usd", plan.bill.capital)})
    if (part > Dollars(0)) json.member(key, part.value());
  if (comparison.value_per_day > Dollars(0))
    json.member("money_and_days_usd", money_and_days(comparison, plan.bill));
  json.member("energy_j", run.energy.value());
  json.member("price_per_gpu_hour_usd", plan.bill.price.value());
  json.member("paid_gpus", plan.bill.gpus);
  json.member("paid_hours", plan.bill.paid_hours);
  json.member("on_front", plan.on_front);
  json.member("tied", plan.tied);
  json.member("may_be_cheaper", plan.may_be_cheaper);
  json.member("searched_in_full", true);
  if (plan.even_at) json.member("even_at_usd_per_gpu_hour", plan.even_at->value());
}

void write_against_rent(JsonWriter& json, const OfferComparison& comparison,
                        const PricedPlan& plan) {
  if (plan.against_rent.empty()) return;
  json.key("cheaper_than");
  json.begin_array();
  for (const PricedPlan::AgainstRent& rented : plan.against_rent) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("offer", comparison.offers[rented.offer].name);
    json.key("above_share_in_use");
    rented.pays_above <= 1 ? json.value(rented.pays_above) : json.null();
    json.end_object();
  }
  json.end_array();
}

void write_choice(JsonWriter& json, const OfferComparison& comparison, const PricedPlan& plan) {
  const ClusterAnswer& answer = comparison.answers[plan.answer];
  json.begin_object();
  json.member("offer", comparison.offers[plan.offer].name);
  json.member("topology", answer.topology);
  json.member("num_gpus", answer.num_gpus);
  json.member("label", choice_name(comparison, plan));
  if (answer.scenario) json.member("vendor", vendor_of(answer.scenario->topology.device));
  if (plan.refused.empty())
    write_bill(json, comparison, plan, *answer.best);
  else
    json.member("refused", plan.refused);
  if (answer.owned_cost > Dollars(0)) {
    json.member(kOwnedCostKey, answer.owned_cost.value());
    write_list(json, "network_warnings", note_texts(answer.network_warnings));
    write_coded_notes(json, "coded_notes", answer.network_warnings);
  }
  write_against_rent(json, comparison, plan);
  json.end_object();
}

void write_decision(JsonWriter& json, const OfferComparison& comparison,
                    std::chrono::year_month_day today) {
  const RunLimits& limits = comparison.limits;
  if (limits.deadline) json.member("deadline_days", *limits.deadline / Seconds(86400));
  if (limits.budget) json.member("budget_usd", limits.budget->value());
  json.member("confidence", limits.high_probability());
  json.member("margin", kSearchMargin);
  json.member("summary", summary_text(comparison));
  write_list(json, "cautions", cautions(comparison, today));
  write_list(json, "savings", saving_lines(comparison));
  std::vector<std::string> flags;
  flags.reserve(comparison.savings.size());
  for (const Saving& saving : comparison.savings)
    flags.push_back(saving.edits_script ? "" : saving.flags);
  write_list(json, "saving_flags", flags);
  const PricedPlan* const first = comparison.first();
  json.key("recommendation");
  if (!first) return json.null();
  if (!first->meets_limits()) {
    json.null();
    json.key("closest");
  }
  write_choice(json, comparison, *first);
  const std::optional<Purchase> purchase = purchase_instead_of(comparison, *first);
  if (!purchase) return;
  json.key("purchase");
  json.begin_object();
  json.member("capital_usd", purchase->capital.value());
  json.member("price_per_gpu_hour_usd", purchase->price.value());
  json.key("above_share_in_use");
  purchase->pays_above <= 1 ? json.value(purchase->pays_above) : json.null();
  json.end_object();
}

}  // namespace

std::string offers_csv(const OfferComparison& comparison) {
  std::vector<std::string> header = {"offer",
                                     "term",
                                     "topology",
                                     "num_gpus",
                                     "refused",
                                     "step_time_s",
                                     "run_time_s",
                                     "money_usd",
                                     "money_and_days_usd",
                                     "capital_usd",
                                     "price_per_gpu_hour_usd",
                                     "even_at_usd_per_gpu_hour",
                                     "tied",
                                     "on_front",
                                     "plan"};
  for (const auto& [column, figure] : range_figures({})) header.emplace_back(column);
  // Released columns keep their positions, so with a budget alone the score follows them.
  const bool has_product = has_usd_days(comparison.limits);
  if (has_product)
    header.emplace_back("budget_for_usd_days");
  else
    header.insert(header.end(), {"budget_for_usd", "score_usd"});
  const bool has_owned_costs = std::ranges::any_of(
      comparison.answers,
      [](const ClusterAnswer& answer) { return answer.owned_cost > Dollars(0); });
  if (has_owned_costs) header.emplace_back(kOwnedCostKey);
  if (has_product) header.emplace_back("score_usd");
  header.emplace_back("allowance_s");
  std::string text = csv_line(header);
  for (const PricedPlan& plan : comparison.plans) {
    const Offer& offer = comparison.offers[plan.offer];
    const ClusterAnswer& answer = comparison.answers[plan.answer];
    std::vector<std::string> row = {offer.name, std::string(name_of(offer.term)), offer.topology,
                                    std::to_string(answer.num_gpus), plan.refused};
    if (plan.refused.empty()) {
      for (const double figure : {answer.best->step_time.value(), plan.bill.run.time.value(),
                                  plan.bill.money.value(), money_and_days(comparison, plan.bill),
                                  plan.bill.capital.value(), plan.bill.price.value()})
        row.push_back(number_text(figure));
      row.insert(row.end(),
                 {plan.even_at ? number_text(plan.even_at->value()) : "", plan.tied ? "1" : "0",
                  plan.on_front ? "1" : "0", answer.best->report->facts->plan});
      for (const auto& [column, figure] : range_figures(plan)) row.push_back(number_text(figure));
      const std::string score = number_text(cautious_objective(comparison, plan));
      row.push_back(number_text(has_product ? usd_days(plan) : stated_budget(comparison, plan)));
      if (!has_product) row.push_back(score);
      if (has_owned_costs)
        row.push_back(answer.owned_cost > Dollars(0) ? number_text(answer.owned_cost.value()) : "");
      if (has_product) row.push_back(score);
      row.push_back(number_text(plan.bill.run.allowance.value()));
    }
    row.resize(header.size());
    text += csv_line(row);
  }
  return text;
}

std::string offers_json(const OfferComparison& comparison, std::chrono::year_month_day today) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.offers/1");
  double tokens = comparison.run.tokens;
  for (const PricedPlan& plan : comparison.plans) tokens = std::max(tokens, plan.bill.run.tokens);
  json.member("tokens", tokens);
  if (comparison.value_per_day) {
    json.member("value_per_day_usd", comparison.value_per_day->value());
  } else {
    json.member("least_value_per_day_usd", kLeastValuePerDay.value());
    json.member("value_per_day_share", kValuePerDayShare);
  }
  if (const auto answered = std::ranges::find_if(
          comparison.answers,
          [](const ClusterAnswer& answer) { return answer.scenario.has_value(); });
      answered != comparison.answers.end()) {
    write_members(json, memory_assumption_figures(workload_facts(*answered->scenario)));
    write_members(json, own_run_figures(*answered->scenario));
  }
  const std::vector<WeakGround> grounds = weak_grounds_of_first(comparison);
  write_warnings(json, with_notes(comparison.warnings, grounds));
  write_weak_grounds(json, grounds);
  write_decision(json, comparison, today);
  if (comparison.fabrics) write_fabrics(json, *comparison.fabrics);
  json.key("offers");
  json.begin_array();
  for (const Offer& offer : comparison.offers) write_offer(json, offer);
  json.end_array();
  write_left_out(json, comparison.left_out);
  json.key("plans");
  json.begin_array();
  for (const PricedPlan& plan : comparison.plans) write_choice(json, comparison, plan);
  json.end_array();
  json.end_object();
  return json.text();
}

}  // namespace stepcast
