// Turns the rows of a vendor's quote into the fields of offers. tools/manual/quotes.md has the
// rules.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "sim/offers/quote_columns.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The fields of one offer that need interpretation. Those of QuoteColumn::field complete them.
struct QuotedOffer {
  const CsvRecord* record = nullptr;  ///< in the sheet
  std::map<std::string, std::string> texts = {};
  std::map<std::string, double> numbers = {};
};

/// Returns an offer for each price in `sheet`. `note` gets a message for each reading that the
/// sheet leaves open, and for each row that is left out because it has no price or a GPU that is
/// not shipped. Throws Error(kInput) with every price, term and size that cannot be read.
std::vector<QuotedOffer> quoted_offers(const QuoteSheet& sheet, const Library& library,
                                       const std::function<void(const std::string&)>& note);

}  // namespace stepcast
