// Turns the rows of a vendor's quote into the fields of offers. tools/manual/quotes.md has the
// rules.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/apps/choose/offers/quotes/quote_columns.h"
#include "sim/base/messages/note.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The fields of one offer that are computed from its row in a vendor's price table, such as the
/// price per GPU hour. The offer's other fields are copied unchanged from the table's cells (see
/// QuoteColumn::field).
struct QuotedOffer {
  const CsvRecord* record = nullptr;  ///< the offer's row in the sheet
  std::map<std::string, std::string> texts = {};
  std::map<std::string, double> numbers = {};
  /// The GPUs of one machine, if the row states another number than the topology's node has; else
  /// 0.
  std::int64_t machine_gpus = 0;
};

/// Returns one offer for each price in `sheet`. Calls `note` for each assumption about an ambiguous
/// cell, and for each row that is skipped because it has no price or names a GPU that stepcast has
/// no data for. Throws Error(kInput) listing every price, rental term and GPU count that cannot be
/// parsed.
std::vector<QuotedOffer> quoted_offers(const QuoteSheet& sheet, const Library& library,
                                       const NoteListener& note);

}  // namespace stepcast
