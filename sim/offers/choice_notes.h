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

// The following functions require that comparison.first() is not null.

/// Returns notes on the limitations of the best choice, such as ROCm or no bf16, and on other rows
/// that a buyer might prefer.
std::vector<RowNote> alternative_lines(const OfferComparison& comparison);

/// Suggests asking for a quote on an offer whose market prices vary widely, and which would win at
/// its lowest price. The text is empty if there is no such offer.
RowNote worth_a_quote(const OfferComparison& comparison);

/// Returns the name of the figure that ranks the rows, such as "score" or "USD x h".
std::string ranking_title(const OfferComparison& comparison);
/// States the rule by which the rows are ranked.
std::string ranking_text(const OfferComparison& comparison);

/// States the setup time and the least billed time of the first choice. `remark` goes before the
/// final period.
std::string rental_text(const OfferComparison& comparison, const std::string& remark = "");

/// Returns a sentence that names the GPUs that might win if providers rented out larger clusters of
/// them, or "".
std::string left_out_text(const OfferComparison& comparison);

/// Returns the short remarks on a row, such as "ROCm; pays 30 days".
std::string remarks_on(const OfferComparison& comparison, const PricedPlan& plan,
                       std::chrono::year_month_day today);

/// Returns the number of the row of `plan`, an element of `comparison.plans`, as --row takes it.
std::size_t row_of(const OfferComparison& comparison, const PricedPlan& plan);

}  // namespace stepcast
