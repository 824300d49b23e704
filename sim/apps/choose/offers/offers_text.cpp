#include "sim/apps/choose/offers/offers_text.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/choose/offers/decision_text.h"
#include "sim/apps/choose/offers/fabric_text.h"
#include "sim/apps/choose/offers/offers_answer.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/choose/search/search_text.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/predict/facts.h"
#include "sim/report/facts_report.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

/// Prefixes `text` with the offer name and GPU count of `plan`, as in "own-h100, 256 GPUs: TEXT."
std::string remark(const OfferComparison& comparison, const PricedPlan& plan,
                   const std::string& text) {
  const std::int64_t gpus = comparison.answers[plan.answer].num_gpus;
  return comparison.offers[plan.offer].name +
         (gpus > 0 ? ", " + counted(gpus, "GPU") : std::string()) + ": " + text + ".";
}

/// Returns a description of the software stack for the whole comparison, based on the scenario
/// `first`. If the clusters use different attention kernels, the description names no kernel.
std::string common_software(const OfferComparison& comparison, const Scenario& first) {
  std::string text = software_of(first);
  for (const ClusterAnswer& answer : comparison.answers)
    if (answer.scenario && software_of(*answer.scenario) != text)
      return first.stack.name + " with each GPU's own kernels";
  return text;
}

/// Formats a figure, its unit and its range: "38.2 days (33 to 51)".
std::string with_range(double expected, const std::string& unit, double low, double high) {
  return count_text(expected) + unit + " (" + count_text(low) + " to " + count_text(high) + ")";
}

/// Returns the table cells for `plan`. `wide` must be the same choice priced with 90 % prediction
/// intervals; it supplies the ranges of duration and cost.
std::vector<std::string> choice_cells(const OfferComparison& comparison, const PricedPlan& plan,
                                      const PricedPlan& wide) {
  const ShownUnit unit = unit_of_run(std::max(wide.bill.run.time, Seconds(60)));
  const auto time = [&](const Bill& bill) { return bill.run.time.value() / unit.size; };
  const double cost = wide.bill.money.value();
  return {std::to_string(row_of(comparison, plan)) + (plan.on_front ? "*" : ""),
          comparison.offers[plan.offer].name,
          with_thousands(static_cast<double>(comparison.answers[plan.answer].num_gpus)),
          with_range(time(wide.bill), " " + unit.name, time(wide.low), time(wide.high)),
          wide.low.money == wide.high.money
              ? count_text(cost) + " (fixed)"
              : with_range(cost, "", wide.low.money.value(), wide.high.money.value()),
          price_text(plan.bill.price),
          plan.even_at ? price_text(*plan.even_at) : "-"};
}

std::vector<std::string> choice_notes(const OfferComparison& comparison, const PricedPlan& plan) {
  const Report& report = *comparison.answers[plan.answer].best->report;
  std::vector<std::string> notes = {reason_text(comparison, plan), report.facts->plan};
  if (std::string nearest = nearest_run_note(comparison, plan); !nearest.empty())
    notes.push_back(std::move(nearest));
  return notes;
}

Table choice_table(const OfferComparison& comparison) {
  Table table{.columns = {text_column("row"), text_column("offer"), "GPUs", "time", "cost in USD",
                          "USD/GPU h", "wins below"},
              .notes_title = "verdict and plan"};
  const OfferComparison unlimited = without_limits(comparison);
  for (const PricedPlan& plan : comparison.plans)
    if (plan.refused.empty())
      table.add(choice_cells(comparison, plan, priced_plan(unlimited, plan.offer, plan.answer)))
          .notes = choice_notes(comparison, plan);
  return table;
}

/// Adds a note on when buying a cluster is cheaper than renting, such as "own-h100, 256 GPUs:
/// cheaper than h100 if in use for more than 51 % of all hours".
void add_owned_notes(const OfferComparison& comparison, std::vector<std::string>& notes) {
  for (const PricedPlan& plan : comparison.plans) {
    if (plan.against_rent.empty()) continue;
    std::string line = "cheaper ";
    for (const PricedPlan::AgainstRent& rented : plan.against_rent) {
      line += &rented == &plan.against_rent.front() ? "than " : "; than ";
      line +=
          comparison.offers[rented.offer].name +
          (rented.pays_above <= 1 ? " if in use for more than " +
                                        number_text(100 * rented.pays_above, 2) + " % of all hours"
                                  : " never");
    }
    notes.push_back(remark(comparison, plan, line));
  }
}

/// Describes the charges other than hourly rent: the advance payment, storage and egress.
std::string beside_hours_text(const Bill& bill) {
  std::string text;
  const auto add = [&](Dollars money, const char* what) {
    if (money > Dollars(0)) text += (text.empty() ? "" : ", ") + money_text(money) + what;
  };
  add(bill.due_at_start, " due before the first hour");
  add(bill.storage, " for storage");
  add(bill.egress, " for egress");
  return text;
}

/// Adds notes on each compared offer and GPU count: its extra charges, the capital needed to buy
/// its nodes, and its paid but unused hours. For a rejected offer, adds the reason instead.
void add_payment_notes(const OfferComparison& comparison, std::vector<std::string>& notes) {
  for (const PricedPlan& plan : comparison.plans) {
    if (!plan.refused.empty()) {
      notes.push_back(remark(comparison, plan, plan.refused));
      continue;
    }
    if (const std::string more = beside_hours_text(plan.bill); !more.empty())
      notes.push_back(remark(comparison, plan, more));
    if (const Dollars capital = plan.bill.capital; capital > Dollars(0))
      notes.push_back(
          remark(comparison, plan,
                 money_text(capital) + " of capital buy the nodes; the run pays only its share"));
    const double used = plan.bill.run.time.value() / 3600;
    if (plan.bill.pays_idle_hours())
      notes.push_back(remark(comparison, plan,
                             counted(std::llround(plan.bill.paid_hours), "hour") + " paid, " +
                                 number_text(used, 3) + " used"));
  }
}

void add_training_notes(const OfferComparison& comparison, std::vector<std::string>& notes) {
  const PricedPlan* const first = comparison.first();
  for (const PricedPlan& plan : comparison.plans)
    if (const auto& settings = comparison.answers[plan.answer].economies;
        first && plan.refused.empty() && !settings.empty() &&
        settings != comparison.answers[first->answer].economies)
      notes.push_back(remark(comparison, plan, "its plans" + economies_text(settings)));
  for (const ClusterAnswer& answer : comparison.answers) {
    const std::string text = answer.scenario && comparison.workload.evidence.empty()
                                 ? memory_assumptions_text(workload_facts(*answer.scenario))
                                 : "";
    if (!text.empty()) return notes.push_back(text);
  }
}

/// Describes the model, the length of the run, its batch and its software in one line.
std::string workload_text(const OfferComparison& comparison) {
  const PricedPlan* const first = comparison.first();
  for (const ClusterAnswer& answer : comparison.answers)
    if (answer.scenario && (comparison.workload.has_fixed_batch || !first ||
                            &answer == &comparison.answers[first->answer])) {
      const Scenario& scenario = *answer.scenario;
      const WorkloadFacts facts =
          first && !comparison.workload.evidence.empty()
              ? WorkloadFacts(*comparison.answers[first->answer].best->report->facts)
              : workload_facts(scenario);
      return facts.model + ", " + run_length_text(comparison.run, facts.unit) + ", global batch " +
             facts.batch + ", " + facts.precision_name + ", " +
             common_software(comparison, scenario);
    }
  return "";
}

void add_all_choices(Document& document, const OfferComparison& comparison) {
  if (comparison.first()) {
    document.table(choice_table(comparison));
    document.gap();
    document.paragraph(
        "Ranges hold 90 % of such runs, with failures. * No other choice is both faster and "
        "cheaper. \"wins below\" is the hourly price under which an offer beats the others.");
  }
  document.list(offer_notes(comparison));
}

}  // namespace

std::string nearest_run_note(const OfferComparison& comparison, const PricedPlan& plan) {
  const Report& report = *comparison.answers[plan.answer].best->report;
  const Evidence& evidence = report.evidence;
  // Omit the note if the nearest measured run used a different GPU model, because its throughput is
  // not comparable.
  if (!comparison.workload.evidence.empty() || !evidence.has_near_run() ||
      evidence.nearest->regime.gpu != report.regime.gpu)
    return "";
  const Regime& run = evidence.nearest->regime;
  return std::string("nearest run: ") + (evidence.nearest_is_own ? "your " : "") + run.model +
         " on " + with_thousands(run.gpus) + " x " + gpu_label(run.gpu) + ", " +
         count_text(evidence.nearest->tokens_per_gpu_s) + " " + report.facts->unit +
         "/s per GPU (here " + count_text(report.expected_tokens_per_s() / report.regime.gpus) +
         ")";
}

std::vector<std::string> offer_notes(const OfferComparison& comparison) {
  std::vector<std::string> notes;
  add_owned_notes(comparison, notes);
  add_payment_notes(comparison, notes);
  add_training_notes(comparison, notes);
  return notes;
}

Document offers_document(const OfferComparison& comparison, std::chrono::year_month_day today,
                         Detail detail) {
  Document document(detail);
  add_offers_answer(document, comparison, today);
  if (!document.shows(Detail::kVerbose)) return document;
  if (comparison.first()) document.figure("choices");
  document.begin_details();
  document.page_heading("All choices and their plans");
  document.paragraph(workload_text(comparison), ", ");
  add_all_choices(document, comparison);
  for (DecisionSection& section : decision_sections(comparison, today)) {
    document.heading(section.title);
    document.list(std::move(section.lines));
  }
  document.heading("Prices");
  document.list(price_sources(comparison, today));
  if (!comparison.fabrics) return document;
  document.heading(fabrics_title(*comparison.fabrics));
  add_fabrics_answer(document, *comparison.fabrics);
  document.gap();
  add_fabric_details(document, *comparison.fabrics);
  return document;
}

}  // namespace stepcast
