// Turns the rows of a vendor's quote into the fields of offers. tools/manual/quotes.md has the
// rules.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/offers/quote_columns.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The fields of one offer that were interpreted from its row. The remaining fields are copied
/// unchanged from the columns that have a QuoteColumn::field.
struct QuotedOffer {
  const CsvRecord* record = nullptr;  ///< the offer's row in the sheet
  std::map<std::string, std::string> texts = {};
  std::map<std::string, double> numbers = {};
};

/// Returns an offer for each price in `sheet`. `note` gets a message for each assumption about an
/// ambiguous cell, and for each row that is skipped because it has no price or a GPU that is not
/// shipped. Throws Error(kInput) with every price, term and size that cannot be read.
std::vector<QuotedOffer> quoted_offers(const QuoteSheet& sheet, const Library& library,
                                       const NoteListener& note);

}  // namespace stepcast
