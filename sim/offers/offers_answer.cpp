#include "sim/offers/offers_answer.h"

#include <algorithm>
#include <map>
#include <set>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/offers/decision_text.h"
#include "sim/offers/run_pricing.h"
#include "sim/report/answer_parts.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

class OffersAnswer {
 public:
  OffersAnswer(const OfferComparison& comparison, std::chrono::year_month_day today)
      : comparison_(comparison),
        first_(*comparison.first()),
        today_(today),
        time_(unit_of_run(first_.bill.run.time)) {}

  void add_to(Document& document) {
    document.subtitle(other_software());
    document.subtitle(cheaper_but_uncertain());
    document.subtitle(faster_for_little_more());
    const std::string quote = worth_a_quote();
    document.input_warnings(comparison_.warnings);
    document.gap();
    document.table(choice_table());
    document.gap();
    document.paragraph(ranking_text() +
                       (std::ranges::any_of(comparison_.plans, &PricedPlan::is_rough)
                            ? " --effort 2 may improve the lower rows."
                            : ""));
    document.paragraph(assumptions_text());
    document.optional(Need::kLow).paragraph("Plan: " + report_of(first_).facts->plan_summary + ".");
    if (const auto& economies = answer_of(first_).economies; !economies.empty())
      document.paragraph("To fit, the plan needs" + set_options(economies) + ".");
    document.optional(Need::kHigh).paragraph(quote);
    document.begin_group("cautions");
    for (std::string& caution : cautions_on_first(comparison_, today_))
      document.optional(Need::kHigh).paragraph(std::move(caution));
    document.end_group();
    document.optional(Need::kHigh).paragraph(rejected_text());
    if (const std::vector<std::string> savings = saving_lines(comparison_); !savings.empty())
      document.optional(Need::kHigh).paragraph(savings.front());
  }

 private:
  const ClusterAnswer& answer_of(const PricedPlan& plan) const {
    return comparison_.answers[plan.answer];
  }
  const Report& report_of(const PricedPlan& plan) const { return *answer_of(plan).best->report; }
  bool runs_rocm(const PricedPlan& plan) const {
    return vendor_of(answer_of(plan).scenario->topology.device) == "amd";
  }
  bool has_few_runs(const PricedPlan& plan) const {
    return few_runs_on_gpu(report_of(plan)).has_value() && comparison_.workload.evidence.empty();
  }
  bool is_ranked(const PricedPlan& plan) const {
    return plan.meets_limits() && !ranking_key(comparison_, plan).lacks_utilization;
  }

  /// Returns the first choice within the limits for which `holds` is true, or null.
  template <typename Holds>
  const PricedPlan* first_that(const Holds& holds) const {
    for (const PricedPlan& plan : comparison_.plans)
      if (is_ranked(plan) && holds(plan)) return &plan;
    return nullptr;
  }

  /// Returns "64 x B300 in row 2", and keeps that row on the screen.
  std::string cite(const PricedPlan& plan) {
    cited_.insert(&plan);
    return choice_name(comparison_, plan) + " in row " + std::to_string(row_of(comparison_, plan));
  }

  std::string other_software() {
    if (!runs_rocm(first_)) return "";
    const PricedPlan* const other =
        first_that([&](const PricedPlan& plan) { return !runs_rocm(plan); });
    return "That means ROCm instead of CUDA." +
           (other ? " The best NVIDIA choice is " + cite(*other) + "." : "");
  }

  std::string cheaper_but_uncertain() {
    const PricedPlan* const other = first_that([&](const PricedPlan& plan) {
      return plan.may_be_cheaper && plan.bill.money * (1 + kEnoughToMention) < first_.bill.money;
    });
    if (!other) return "";
    const double saved = as_shown(first_.bill.run.time.value() / time_.size) -
                         as_shown(other->bill.run.time.value() / time_.size);
    const bool is_faster = other->bill.run.time * kClearSpeedup < first_.bill.run.time;
    return cite(*other) + " is expected to cost " +
           difference_text(other->bill.money.value(), first_.bill.money.value()) + " less" +
           (is_faster ? " and to save " + number_text(saved, 3) + " " + time_.name : "") +
           ", but its speed is less certain: time 20 steps on it, and add them with --measured.";
  }

  std::string faster_for_little_more() {
    constexpr double kLittleMore = 1.1, kMuchFaster = 1.5;
    const PricedPlan* const other = first_that([&](const PricedPlan& plan) {
      return plan.offer == first_.offer && plan.bill.money < first_.bill.money * kLittleMore &&
             plan.bill.money >= first_.bill.money &&
             plan.bill.run.time * kMuchFaster < first_.bill.run.time;
    });
    if (!other) return "";
    return cite(*other) + " takes " + time_.text(other->bill.run.time.value()) + ", for " +
           difference_text(other->bill.money.value(), first_.bill.money.value()) +
           " more expected cost.";
  }

  /// Names the offer whose list prices are far apart, and which wins most clearly at the lowest.
  std::string worth_a_quote() {
    constexpr double kFarApart = 2;
    const PricedPlan* best = nullptr;
    double best_margin = 1;
    for (const PricedPlan& plan : comparison_.plans) {
      const Offer& offer = comparison_.offers[plan.offer];
      if (plan.offer == first_.offer || !plan.even_at || offer.market_low == DollarsPerHour{} ||
          offer.market_high < offer.market_low * kFarApart)
        continue;
      if (const double margin = *plan.even_at / offer.market_low; margin > best_margin)
        best = &plan, best_margin = margin;
    }
    if (!best) return "";
    return cite(*best) + " wins below " + price_text(*best->even_at) +
           " USD/h, and one provider lists " +
           price_text(comparison_.offers[best->offer].market_low) + ": ask for a quote.";
  }

  std::string remarks_on(const PricedPlan& plan) const {
    const Offer& offer = comparison_.offers[plan.offer];
    std::string text;
    const auto add = [&](bool applies, const std::string& remark) {
      if (applies) text += (text.empty() ? "" : "; ") + remark;
    };
    if (const RunLimits& limits = comparison_.limits; plan.lateness > 1) {
      add(true, limits.deadline && plan.bill.run.time > *limits.deadline ? "late" : "may be late");
    } else if (!plan.meets_limits()) {
      add(true, plan.bill.spent > *limits.budget ? "over budget" : "may overspend");
      add(offer.ownership.has_value(),
          "pays " + count_text(capital_of(comparison_, plan).value()) + " to buy");
    } else {
      add(runs_rocm(plan), "ROCm");
      add(has_few_runs(plan), "few runs");
      add(!age_text(offer, today_).empty(), "old price");
      add(offer.term == Term::kSpot, "spot");
      add(offer.ownership.has_value(), is_ranked(plan) ? "owned" : "owned; needs share_in_use");
    }
    add(plan.bill.run.time.value() < 0.99 * 3600 * plan.bill.paid_hours,
        "pays " + duration_text(Seconds(3600 * plan.bill.paid_hours)));
    add(plan.bill.gpus > static_cast<double>(answer_of(plan).num_gpus),
        "pays " + with_thousands(plan.bill.gpus) + " GPUs");
    return text;
  }

  std::string ranking_title() const {
    if (comparison_.limits.ranks_by_time()) return "USD x " + time_.name;
    return comparison_.value_per_day > Dollars(0) ? "with days" : "budget for";
  }

  std::string ranking_text() const {
    if (!first_.meets_limits())
      return "The rows are ranked by how close they come to the limits, with a probability of " +
             number_text(100 * comparison_.limits.confidence, 4) + " %.";
    const bool has_few = std::ranges::any_of(comparison_.plans, [&](const PricedPlan& plan) {
      return plan.meets_limits() && has_few_runs(plan);
    });
    const std::string odds = has_few ? " (9 in 10 with \"few runs\" measured on the GPU)." : ".";
    const std::string title = "\"" + ranking_title() + "\" ranks the rows: ";
    if (comparison_.limits.ranks_by_time())
      return title + "the time, multiplied by the cost that 3 in 4 such runs stay below" + odds +
             " A row must be within the budget with a chance of " +
             number_text(100 * comparison_.limits.confidence, 4) + " %.";
    if (comparison_.value_per_day > Dollars(0))
      return title + "the cost, plus " + money_text(comparison_.value_per_day) +
             " for each day, that 3 in 4 such runs stay below" + odds;
    return title + "3 in 4 runs cost less" + odds;
  }

  Table choice_table() const {
    constexpr std::size_t kEssentialRows = 3;
    const RunLimits& limits = comparison_.limits;
    Table table{.columns = {"row", text_column("choice"), "USD/GPU h",
                            time_.name == "h" ? "hours" : time_.name, "expected", ranking_title()},
                .wraps = true};
    if (limits.any()) table.columns.emplace_back(limits.budget ? "in limits" : "on time");
    table.columns.push_back(text_column("remarks"));
    std::set<std::size_t> offers;
    for (const PricedPlan& plan : comparison_.plans) {
      if (!plan.refused.empty()) continue;
      const double ranked =
          cautious_objective(comparison_, plan) / (limits.ranks_by_time() ? time_.size : 1);
      const std::size_t number = row_of(comparison_, plan);
      Table::Row& row =
          table.add({row_mark(number, &plan == &first_ && plan.meets_limits()),
                     choice_name(comparison_, plan), price_text(plan.bill.price),
                     time_.number(plan.bill.run.time.value()), count_text(plan.bill.money.value()),
                     ranking_key(comparison_, plan).lacks_utilization ? "-" : count_text(ranked)});
      if (limits.any()) row.cells.push_back(chance_text(limits, plan.chance));
      row.cells.push_back(remarks_on(plan));
      row.colour = choice_colour(comparison_, plan);
      const bool is_new_offer = offers.insert(plan.offer).second;
      row.need = number <= kEssentialRows || cited_.contains(&plan) ? Need::kEssential
                 : !is_new_offer                                    ? Need::kLow
                 : comparison_.offers[plan.offer].file.empty()      ? Need::kMedium
                                                                    : Need::kHigh;
    }
    return table;
  }

  std::string assumptions_text() const {
    const StepFacts& facts = *report_of(first_).facts;
    const Offer& offer = comparison_.offers[first_.offer];
    std::string text = "For " + facts.model + ", " + run_length_text(comparison_.run, facts.unit) +
                       ", " + job_summary(*answer_of(first_).scenario, facts) + "; ";
    if (!offer.file.empty() || !offer.valid_on.ok()) return text + "at the given prices.";
    text += "list prices of " + to_text(offer.valid_on);
    if (offer.market_high > offer.market_low)
      text += " (" + price_text(offer.market_low) + " to " + price_text(offer.market_high) +
              " for row 1)";
    return text + ".";
  }

  /// Names the offers without any choice and the impossible counts that were asked for, or says
  /// that only one cluster was considered.
  std::string rejected_text() const {
    constexpr std::size_t kMostNames = 2;
    std::map<std::size_t, bool> has_choice;  // by offer; the rejected plans are the last
    std::string text;
    std::size_t count = 0;
    for (const PricedPlan& plan : comparison_.plans) {
      const auto [known, is_new] = has_choice.try_emplace(plan.offer, plan.refused.empty());
      const bool is_asked_count = known->second && !comparison_.sizes_are_searched;
      if (plan.refused.empty() || !(is_new || is_asked_count) || ++count > kMostNames) continue;
      text += (count == 1 ? "Not possible: " : "; ") + comparison_.offers[plan.offer].name +
              (is_new ? "" : " with " + counted(answer_of(plan).num_gpus, "GPU")) + " (" +
              plan.refused.substr(0, plan.refused.find(';')) + ")";
    }
    if (count == 0 && comparison_.offers.size() == 1)
      return "Only " + comparison_.offers.front().name +
             " was considered; --topologies compares others.";
    if (count > kMostNames) text += " and " + std::to_string(count - kMostNames) + " more";
    return text.empty() ? text : text + ".";
  }

  static constexpr double kEnoughToMention = 0.03;

  const OfferComparison& comparison_;
  const PricedPlan& first_;
  const std::chrono::year_month_day today_;
  const ShownUnit time_;
  std::set<const PricedPlan*> cited_;
};

}  // namespace

std::size_t choice_colour(const OfferComparison& comparison, const PricedPlan& plan) {
  if (!plan.meets_limits()) return kMissingColour;
  return &plan == comparison.first() ? kRecommendedColour : kAlternativeColour;
}

std::size_t row_of(const OfferComparison& comparison, const PricedPlan& plan) {
  return static_cast<std::size_t>(&plan - comparison.plans.data()) + 1;
}

void add_offers_answer(Document& document, const OfferComparison& comparison,
                       std::chrono::year_month_day today) {
  document.title(summary_text(comparison));
  if (comparison.first()) return OffersAnswer(comparison, today).add_to(document);
  document.input_warnings(comparison.warnings);
  for (const PricedPlan& plan : comparison.plans)
    document.optional(Need::kHigh)
        .paragraph(choice_name(comparison, plan) + ": " + plan.refused + ".");
}

}  // namespace stepcast
