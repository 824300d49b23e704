// Parses the prices, rental terms and GPU counts in a vendor's quote by matching keywords. The same
// functions parse column headings and cells, because text such as "USD per GPU-hour, 1-year" can
// appear in either. Each parser returns the words that it did not use, which its caller must
// report.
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

inline constexpr std::string_view kQuoteNegations = "no non not without";
inline constexpr std::string_view kSpotWords = "spot preemptible interruptible";

using QuoteWords = std::vector<std::string>;

/// Splits `text` into lowercase words, numbers and symbols. For example, "$2.10/GPU-hr" becomes
/// "$", "2.10", "per", "gpu" and "hr".
QuoteWords quote_words(const std::string& text);

/// Returns whether any of `words` matches an entry of the space-separated `list`. An entry may
/// contain `*` wildcards.
bool has_word(const QuoteWords& words, std::string_view list);

/// Returns those of `words` that match no entry of `list`.
QuoteWords words_except(QuoteWords words, std::string_view list);

/// Returns `words` with spaces between them, in double quotes.
std::string cited_words(const QuoteWords& words);

/// Returns whether a cell holds no value, as "", "-" and "N/A" do.
bool is_blank_cell(const std::string& text);

/// Returns the number of hours in the time unit `word`, such as "mo" or "weeks", or 0 if `word` is
/// not a time unit.
double hours_in_unit(std::string_view word);

/// Returns the currency other than USD that `words` name, or "".
std::string foreign_currency(const QuoteWords& words);

/// Returns the word that scales the dollar, such as "k" in "$k" or "cents", or "".
std::string money_scale(const QuoteWords& words);

/// Splits free text into words, without those that only look like a currency or a scale, as in "for
/// CAD users" and "pricing.php".
QuoteWords words_without_false_units(const std::string& text);

struct QuotedTerm {
  std::optional<Term> term = {};
  double hours = 0;  ///< the stated length of the commitment
  /// The billing period in hours, from text such as "monthly"; it is also the minimum rental time.
  double billing_hours = 0;
  /// False if the text has a number without a unit, or contradicts itself.
  bool is_readable = true;
  QuoteWords unused = {};

  /// Returns whether the billing period, such as "annual", contradicts a commitment of `length`
  /// hours. Monthly bills suit any length, and a quarter may have 12 weeks.
  bool bills_beyond(double length) const {
    return billing_hours > 1.05 * length && billing_hours > length + 8 * 24 &&
           billing_hours > kHoursPerQuotedMonth;
  }
};

/// Parses a rental term such as "1 Year Reserved", "min. 2 weeks" or "Pay as you go". A number
/// without a time unit is multiplied by `unit_hours`. If `unit_hours` is 0, such a number makes the
/// term unreadable.
QuotedTerm read_term(const QuoteWords& words, double unit_hours = 0);

/// Returns the length of a commitment in free text, such as "prepaid, 12-month minimum", or 0.
double commitment_hours(const std::string& text);

enum class PriceBasis : std::uint8_t { kUnstated, kGpu, kInstance, kAllGpus };

struct PriceUnit {
  PriceBasis basis = PriceBasis::kUnstated;
  double hours = 0;       ///< the number of hours that the price covers, or 0 if not stated
  std::int64_t gpus = 0;  ///< the GPU count in the unit, such as 8 for "per 8-GPU node"
  double package = 1;     ///< the GPU hours that are sold together, as in "per 100 GPU hours"
  QuoteWords rest = {};   ///< the remaining words, which may state a rental term
};

PriceUnit read_price_unit(const QuoteWords& words);

struct QuotedPrice {
  std::optional<double> amount = {};  ///< empty if the cell is not a price
  bool is_withheld = false;           ///< The cell says "Contact sales" or the like.
  bool is_lowest = false;             ///< whether this is a starting price, as in "from $2"
  std::string aside = {};             ///< a second price in parentheses, and all text after it
  PriceUnit unit = {};
  DecimalMark mark = DecimalMark::kUnknown;  ///< the decimal mark that the amount itself shows
  bool needs_mark = false;  ///< The amount depends on the decimal mark, as "14.300" does.
};

QuotedPrice read_price(const std::string& text, DecimalMark mark);

enum class CountBound : std::uint8_t { kExact, kAtLeast, kAtMost };

struct QuotedCount {
  std::int64_t number = 0;  ///< the number of GPUs or nodes, or 0 for any number
  CountBound bound = CountBound::kExact;
  bool counts_nodes = false, counts_gpus = false;
  std::int64_t gpus_per_node = 0;  ///< GPUs per node if stated, such as 8 for "32 x 8"
  std::int64_t restated = 0;       ///< the count in the other unit, such as 32 for "256 (32 nodes)"
  bool is_order_assumed = false;   ///< Neither factor of a product has a unit.
  QuoteWords unused = {};
};

/// Parses a GPU or node count such as "256", "2k", "8x", "32 nodes", "64+" or "up to 512 GPUs".
/// Returns nullopt if `text` is not a count.
std::optional<QuotedCount> read_count(const std::string& text);

}  // namespace stepcast
