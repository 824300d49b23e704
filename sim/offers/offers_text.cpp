#include "sim/offers/offers_text.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/offers/decision_text.h"
#include "sim/offers/fabric_text.h"
#include "sim/predict/facts.h"
#include "sim/report/facts_report.h"
#include "sim/search/search_text.h"

namespace stepcast {
namespace {

/// Returns "own-h100, 256 GPUs: TEXT."
std::string remark(const OfferComparison& comparison, const PricedPlan& plan,
                   const std::string& text) {
  const std::int64_t gpus = comparison.answers[plan.answer].num_gpus;
  return comparison.offers[plan.offer].name +
         (gpus > 0 ? ", " + counted(gpus, "GPU") : std::string()) + ": " + text + ".";
}

/// Describes the software of `first`, without its attention kernel if other clusters run another.
std::string common_software(const OfferComparison& comparison, const Scenario& first) {
  std::string text = software_of(first);
  for (const ClusterAnswer& answer : comparison.answers)
    if (answer.scenario && software_of(*answer.scenario) != text)
      return first.stack.name + " with each GPU's own kernels";
  return text;
}

std::vector<std::string> choice_cells(const OfferComparison& comparison, const PricedPlan& plan) {
  const bool wins = &plan == comparison.first() && plan.meets_limits();
  std::vector<std::string> cells = {
      std::string(wins        ? "1"
                  : plan.tied ? "="
                              : " ") +
          (plan.on_front ? "*" : ""),
      comparison.offers[plan.offer].name,
      with_thousands(static_cast<double>(comparison.answers[plan.answer].num_gpus)),
      time_range_text(plan),
      cost_range_text(plan),
      price_text(plan.bill.price)};
  if (!comparison.limits.ranks_by_time())
    cells.push_back(plan.even_at ? price_text(*plan.even_at) : "-");
  if (comparison.limits.any()) cells.push_back(chance_text(comparison.limits, plan.chance));
  return cells;
}

/// A search of the GPU counts has many rows, so a terminal shows only the first one's plan.
std::vector<std::string> choice_notes(const OfferComparison& comparison, const PricedPlan& plan,
                                      bool shows_every_plan) {
  const Report& report = *comparison.answers[plan.answer].best->report;
  std::vector<std::string> notes = {reason_text(comparison, plan)};
  if (shows_every_plan || !comparison.sizes_are_searched || &plan == comparison.first())
    notes.push_back(report.facts->plan);
  if (!comparison.workload.evidence.empty()) return notes;
  notes.push_back("nearest run: " + nearest_run_name(report));
  if (report.evidence.has_near_run())
    notes.back() += ", " + count_text(report.evidence.nearest->tokens_per_gpu_s) + " " +
                    report.facts->unit + "/s per GPU (here " +
                    count_text(report.expected_tokens_per_s() / report.regime.gpus) + ")";
  return notes;
}

Table choice_table(const OfferComparison& comparison, bool shows_every_plan) {
  Table table{.columns = {text_column("", 2), text_column("offer"), "GPUs", "time", "cost in USD",
                          "USD/GPU h"},
              .notes_title = "verdict and plan",
              .indent = 1};
  if (!comparison.limits.ranks_by_time()) table.columns.emplace_back("even at");
  if (comparison.limits.any()) table.columns.emplace_back("chance");
  for (const PricedPlan& plan : comparison.plans)
    if (plan.refused.empty())
      table.add(choice_cells(comparison, plan)).notes =
          choice_notes(comparison, plan, shows_every_plan);
  return table;
}

std::string marks_text(const OfferComparison& comparison) {
  std::string text = "The order counts the doubts about speed and price. " +
                     ranges_text(comparison.limits) +
                     " * No other choice is both faster and cheaper.";
  if (std::ranges::any_of(comparison.plans, &PricedPlan::tied))
    text += " = This choice beats the first with a probability of at least 10 %.";
  if (!comparison.limits.ranks_by_time())
    text += " A firm quote below \"even at\" wins against the other prices.";
  return text;
}

/// "own-h100, 256 GPUs: cheaper than h100 where in use for more than 51 % of all hours"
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

/// "256,000 USD are due before the first hour; of the money, 2,042 USD are for storage".
std::string beside_hours_text(const Bill& bill) {
  std::string text;
  const auto add = [&](Dollars money, const char* what) {
    if (money > Dollars(0)) text += (text.empty() ? "" : ", ") + to_text(money) + what;
  };
  add(bill.due_at_start, " due before the first hour");
  add(bill.storage, " for storage");
  add(bill.egress, " for egress");
  return text;
}

/// What is paid ahead, or beside the hours; what is paid for and not used, and what is none for
/// this run.
void add_payment_notes(const OfferComparison& comparison, std::vector<std::string>& notes) {
  for (const PricedPlan& plan : comparison.plans) {
    if (!plan.refused.empty()) {
      notes.push_back(remark(comparison, plan, plan.refused));
      continue;
    }
    if (const std::string more = beside_hours_text(plan.bill); !more.empty())
      notes.push_back(remark(comparison, plan, more));
    if (const Dollars capital = capital_of(comparison, plan); capital > Dollars(0))
      notes.push_back(
          remark(comparison, plan,
                 to_text(capital) + " of capital buy the nodes; the run pays only its share"));
    const double used = plan.bill.run.time.value() / 3600;
    if (used < 0.99 * plan.bill.paid_hours)
      notes.push_back(remark(comparison, plan,
                             with_thousands(plan.bill.paid_hours) + " hours are paid, " +
                                 with_thousands(used) + " used"));
  }
}

void add_training_notes(const OfferComparison& comparison, std::vector<std::string>& notes) {
  for (const PricedPlan& plan : comparison.plans)
    if (const auto& settings = comparison.answers[plan.answer].economies;
        plan.refused.empty() && !settings.empty())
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
    document.page_heading("All choices and their plans");
    document.table(choice_table(comparison, document.shows(Detail::kVerbose)));
    document.gap();
    document.paragraph(marks_text(comparison));
  }
  std::vector<std::string> notes;
  add_owned_notes(comparison, notes);
  add_payment_notes(comparison, notes);
  add_training_notes(comparison, notes);
  document.list(std::move(notes));
}

}  // namespace

Document offers_document(const OfferComparison& comparison, std::chrono::year_month_day today,
                         Detail detail) {
  Document document(detail);
  document.title(summary_text(comparison));
  document.input_warnings(comparison.warnings);
  document.begin_group("cautions");
  for (std::string& caution : cautions(comparison, today)) document.subtitle(std::move(caution));
  document.end_group();
  document.gap();
  document.paragraph(workload_text(comparison), ", ");
  // A page begins with the leading choices, and prints on one sheet without its details.
  const bool has_sheet = document.shows(Detail::kPage) && comparison.first() != nullptr;
  has_sheet ? document.figure("choices") : add_all_choices(document, comparison);
  for (DecisionSection& section : decision_sections(comparison, today)) {
    document.heading(section.title);
    document.list(std::move(section.lines));
  }
  const auto add_networks = [&] {
    if (!comparison.fabrics) return;
    document.heading(fabrics_title(*comparison.fabrics));
    add_fabrics(document, *comparison.fabrics);
  };
  if (has_sheet) add_networks();
  document.begin_group("details");
  if (has_sheet) add_all_choices(document, comparison);
  document.heading("Prices");
  document.list(price_sources(comparison, today));
  document.end_group();
  if (!has_sheet) add_networks();
  return document;
}

}  // namespace stepcast
