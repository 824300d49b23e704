// The sentences that surround the table of a comparison: its rule, its assumptions, and the
// alternatives to the first choice. They name no flags, so that pages can show them too.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// A sentence, and the row that it names, which may be null.
struct RowNote {
  std::string text;
  const PricedPlan* row = nullptr;
};

// All of these need a comparison with a first choice.

/// Says what the first choice demands of the software or the card, and which other rows a buyer
/// might prefer.
std::vector<RowNote> alternative_lines(const OfferComparison& comparison);

/// Names the offer whose list prices are far apart, and which wins most clearly at the lowest. The
/// text is empty if there is none.
RowNote worth_a_quote(const OfferComparison& comparison);

/// Returns the name of the figure that ranks the rows, such as "score" or "USD x h".
std::string ranking_title(const OfferComparison& comparison);
/// States the rule by which the rows are ranked.
std::string ranking_text(const OfferComparison& comparison);

/// States the setup time and the least billed time of the first choice.
std::string rental_text(const OfferComparison& comparison);

/// Names the GPUs of which larger clusters might win if they were rented out, or returns "".
std::string left_out_text(const OfferComparison& comparison);

/// Returns the short remarks on a row, such as "ROCm; pays 30 days".
std::string remarks_on(const OfferComparison& comparison, const PricedPlan& plan,
                       std::chrono::year_month_day today);

/// Returns the number of the row of `plan`, an element of `comparison.plans`, as --row takes it.
std::size_t row_of(const OfferComparison& comparison, const PricedPlan& plan);

}  // namespace stepcast
