#include "sim/apps/choose/offers/offers_answer.h"

#include <algorithm>
#include <map>
#include <set>

#include "sim/apps/choose/offers/decision_text.h"
#include "sim/apps/choose/offers/fabric_text.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/report/answer_parts.h"

namespace stepcast {
namespace {

class OffersAnswer {
 public:
  OffersAnswer(const OfferComparison& comparison, std::chrono::year_month_day today)
      : comparison_(comparison),
        first_(*comparison.first()),
        today_(today),
        time_(unit_of_run(first_.bill.run.time)) {}

  /// Adds the default answer, which has at most two cautions. Further sentences follow in the order
  /// of their importance, if they fit.
  void add_brief(Document& document) {
    // With the command line's footer, these limits keep an answer within 120 words.
    constexpr std::size_t kWordsWithCautions = 82, kUsualWords = 76, kMaxCautions = 2;
    std::size_t words = split_at(summary_text(comparison_), " ").size();
    const auto add = [&](const std::string& text, std::size_t limit = SIZE_MAX) {
      const std::size_t total = words + split_at(text, " ").size();
      if (total > limit) return false;
      words = total;
      document.subtitle(text);
      return true;
    };
    // If nothing meets the limits, the headline is long, and its cause matters more.
    if (first_.meets_limits()) add(allowance_line(first_));
    // An offer that the user has named never disappears without a word.
    if (comparison_.left_out.empty()) add(rejected_text(false));
    std::vector<ChoiceCaution> cautions = cautions_on_first(comparison_, today_);
    if (!answer_of(first_).network_warnings.empty())
      cautions.insert(cautions.begin(),
                      ChoiceCaution{"The network of row 1 has a warning: see --verbose."});
    const std::size_t required = add_price_caution(cautions);
    std::size_t shown = 0;
    while (shown < std::min(cautions.size(), kMaxCautions) &&
           add(cautions[shown].brief, shown < required ? SIZE_MAX : kWordsWithCautions))
      ++shown;
    if (shown < cautions.size())
      add("--verbose has " +
          counted(static_cast<std::int64_t>(cautions.size() - shown),
                  shown > 0 ? "more caution" : "caution") +
          ".");
    if (!first_.meets_limits()) add(allowance_line(first_), kWordsWithCautions);
    if (comparison_.limits.is_assumed && !comparison_.value_per_day && first_.meets_limits() &&
        first_.bill.run.time > Seconds(86400))
      add("To finish sooner, set --deadline or --value-per-day.", kWordsWithCautions);
    if (!comparison_.savings.empty() && comparison_.savings.front().condition.empty())
      add(saving_lines(comparison_).front(), kUsualWords);
    for (const RowNote& note : alternative_lines(comparison_))
      if (add(note.text, kUsualWords)) cited_.insert(note.row);
    document.gap();
    document.table(choice_table(false));
  }

  void add_in_full(Document& document) const {
    document.subtitle(allowance_line(first_));
    for (const ChoiceCaution& caution : cautions_on_first(comparison_, today_))
      document.subtitle(caution.text);
    for (const RowNote& note : alternative_lines(comparison_)) document.subtitle(note.text);
    document.input_warnings(comparison_.warnings);
    document.gap();
    document.table(choice_table(true));
    document.gap();
    document.paragraph(ranking_text(comparison_));
    document.paragraph(assumptions_text());
    document.paragraph(rental_text(
        comparison_, comparison_.run.setup ? "" : " (assumed; set --setup-time and --min-rental)"));
    document.paragraph(owned_costs_text());
    document.paragraph("Plan: " + report_of(first_).facts->plan_summary + ".");
    if (const auto& economies = answer_of(first_).economies; !economies.empty())
      document.paragraph("The plan uses" + set_options(economies) + ".");
    document.paragraph(left_out_text(comparison_));
    document.paragraph(worth_a_quote(comparison_).text);
    document.paragraph(rejected_text(true));
    if (comparison_.offers.size() == 1 && comparison_.left_out.empty())
      document.paragraph("Only " + comparison_.offers.front().name +
                         " was considered; --topologies compares others.");
  }

 private:
  /// Counts the warnings about the user's quotes in one caution. It comes first if a price may be
  /// wrong, and otherwise second. Returns the number of cautions to show even in a long answer,
  /// which includes this one.
  std::size_t add_price_caution(std::vector<ChoiceCaution>& cautions) const {
    const auto count = [&](std::string_view codes) {
      return std::ranges::count_if(comparison_.warnings,
                                   [&](const Note& note) { return is_listed(note.code, codes); });
    };
    const auto severe = count("implausible_price unused_quote_words dropped_price");
    const auto all =
        severe + count("interpreted_quote unusable_quote ignored_column *_offer_network");
    const bool is_first = cautions.empty() || (severe > 0 && first_.meets_limits());
    if (all > 0)
      cautions.insert(cautions.begin() + (is_first ? 0 : 1),
                      ChoiceCaution{"Check " + counted(all, "warning") + " about your quotes."});
    return all > 0 && !is_first ? 2 : 1;
  }

  const ClusterAnswer& answer_of(const PricedPlan& plan) const {
    return comparison_.answers[plan.answer];
  }
  const Report& report_of(const PricedPlan& plan) const { return *answer_of(plan).best->report; }

  /// Returns a sentence that lists the cost of ownership per 10^12 tokens for each offer's best
  /// row, followed by any warnings about its network.
  std::string owned_costs_text() const {
    std::string costs, warnings;
    std::set<std::size_t> offers;
    for (const PricedPlan& plan : comparison_.plans) {
      const ClusterAnswer& answer = answer_of(plan);
      if (!plan.refused.empty() || answer.owned_cost == Dollars(0) ||
          !offers.insert(plan.offer).second)
        continue;
      const std::string name = choice_name(comparison_, plan);
      costs += (costs.empty() ? "" : ", ") + money_text(answer.owned_cost) + " on " + name;
      for (const std::string& warning : note_texts(answer.network_warnings))
        warnings += " The network of " + name + kCannotBeBuilt + warning;
    }
    if (costs.empty()) return "";
    return "Owned cost of 1 T " + report_of(first_).facts->unit + ": " + costs + "." + warnings;
  }

  Table choice_table(bool with_score) const {
    constexpr std::size_t kEssentialRows = 3;
    const RunLimits& limits = comparison_.limits;
    Table table{.columns = {"row", text_column("choice"), "USD/GPU h",
                            time_.name == "h" ? "hours" : time_.name, "expected", "budget for"},
                .wraps = true};
    if (with_score) table.columns.emplace_back("score");
    if (limits.any()) table.columns.emplace_back(limits.budget ? "in limits" : "on time");
    table.columns.push_back(text_column("remarks"));
    std::set<std::size_t> offers;
    for (const PricedPlan& plan : comparison_.plans) {
      if (!plan.refused.empty()) continue;
      const std::size_t number = row_of(comparison_, plan);
      Table::Row& row = table.add_choice(
          number, &plan == &first_ && plan.meets_limits(),
          {choice_name(comparison_, plan), price_text(plan.bill.price),
           time_.number(plan.bill.run.time.value()), count_text(plan.bill.money.value()),
           count_text(budget_for(plan).value())});
      if (with_score)
        row.cells.push_back(
            plan.lacks_utilization ? "-" : count_text(cautious_objective(comparison_, plan)));
      if (limits.any()) row.cells.push_back(chance_text(limits, plan.chance));
      row.cells.push_back(remarks_on(comparison_, plan, today_));
      row.colour = choice_colour(comparison_, plan);
      const bool is_new_offer = offers.insert(plan.offer).second;
      if (number <= kEssentialRows || cited_.contains(&plan) ||
          is_cheapest(plan, comparison_.plans))
        row.need = Need::kEssential;
      else
        row.need = is_new_offer && comparison_.left_out.empty() ? Need::kHigh : Need::kLow;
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

  /// Returns a sentence that lists the offers on which the job cannot run, either at all or with a
  /// GPU count that the user requested. If nothing was rejected, returns "".
  std::string rejected_text(bool with_reasons) const {
    constexpr std::size_t kMaxNames = 2;
    // Maps each offer's index to whether it has a feasible plan. The offer's first plan decides
    // this, because infeasible plans are sorted last.
    std::map<std::size_t, bool> has_choice;
    std::string text;
    std::size_t count = 0;
    for (const PricedPlan& plan : comparison_.plans) {
      const auto [known, is_new] = has_choice.try_emplace(plan.offer, plan.refused.empty());
      const bool is_asked_count = known->second && !comparison_.sizes_are_searched;
      if (plan.refused.empty() || !(is_new || is_asked_count) || ++count > kMaxNames) continue;
      text += (count == 1 ? "Not possible: " : "; ") + comparison_.offers[plan.offer].name +
              (is_new ? "" : " with " + counted(answer_of(plan).num_gpus, "GPU")) +
              (with_reasons ? " (" + without_fix(plan.refused) + ")" : "");
    }
    if (count > kMaxNames) text += " and " + std::to_string(count - kMaxNames) + " more";
    return text.empty() ? text : text + ".";
  }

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

void add_offers_answer(Document& document, const OfferComparison& comparison,
                       std::chrono::year_month_day today) {
  document.title(summary_text(comparison));
  if (comparison.first()) {
    OffersAnswer answer(comparison, today);
    return document.shows(Detail::kVerbose) ? answer.add_in_full(document)
                                            : answer.add_brief(document);
  }
  document.input_warnings(comparison.warnings);
  for (const PricedPlan& plan : comparison.plans)
    document.optional(Need::kHigh)
        .paragraph(choice_name(comparison, plan) + ": " + plan.refused + ".");
}

}  // namespace stepcast
