// Reads the prices, terms and sizes in a vendor's quote by their words. A heading and a cell have
// the same vocabulary: "USD per GPU-hour, 1-year" may be either.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/csv/csv_numbers.h"
#include "sim/run/offer.h"

namespace stepcast {

inline constexpr double kHoursPerQuotedMonth = 365.0 * 24 / 12;

using QuoteWords = std::vector<std::string>;

/// Splits "$2.10/GPU-hr" into "$", "2.10", "per", "gpu" and "hr".
QuoteWords quote_words(const std::string& text);

/// Returns whether one of `words` is in `list`, a list for is_listed().
bool has_word(const QuoteWords& words, std::string_view list);

/// Returns whether a cell holds no value, as "", "-" and "N/A" do.
bool is_blank_cell(const std::string& text);

/// Returns the hours in a unit of time such as "mo" or "weeks", or 0.
double hours_in_unit(std::string_view word);

/// Returns the currency other than USD that `words` name, or "".
std::string foreign_currency(const QuoteWords& words);

struct QuotedTerm {
  std::optional<Term> term = {};
  double hours = 0;          ///< the stated length of the commitment
  double billing_hours = 0;  ///< the billing period, as in "monthly"; the shortest rental
  bool is_readable = true;   ///< false for a number without a unit, or a contradiction
  bool has_unknown_words = false;
};

/// Reads "1 Year Reserved", "min. 2 weeks" or "Pay as you go". A number without a unit counts
/// `unit_hours`, unless that is 0.
QuotedTerm read_term(const QuoteWords& words, double unit_hours = 0);

enum class PriceBasis : std::uint8_t { kUnstated, kGpu, kInstance, kAllGpus };

struct PriceUnit {
  PriceBasis basis = PriceBasis::kUnstated;
  double hours = 0;       ///< the time that the price buys; 0: not stated
  std::int64_t gpus = 0;  ///< the 8 of "per 8-GPU node"
  QuoteWords rest = {};   ///< the words that are no part of the unit, such as those of a term
};

PriceUnit read_price_unit(const QuoteWords& words);

struct QuotedPrice {
  std::optional<double> amount = {};  ///< empty if the cell is not a price
  bool is_withheld = false;           ///< The cell says "Contact sales" or the like.
  bool is_lowest = false;             ///< The cell says "from".
  PriceUnit unit = {};
};

QuotedPrice read_price(const std::string& text, DecimalMark mark);

enum class CountBound : std::uint8_t { kExact, kAtLeast, kAtMost };

struct QuotedCount {
  std::int64_t number = 0;  ///< 0: any number
  CountBound bound = CountBound::kExact;
  bool counts_nodes = false, counts_gpus = false;
  std::int64_t gpus_per_node = 0;  ///< the 8 of "32 x 8"
};

/// Reads "256", "2k", "8x", "32 nodes", "64+" or "up to 512 GPUs". Returns nothing for other text.
std::optional<QuotedCount> read_count(const std::string& text);

}  // namespace stepcast
