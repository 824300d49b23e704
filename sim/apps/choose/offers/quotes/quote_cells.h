// Parses the cells of a quote sheet: prices, terms, counts, dates and availability. A parser
// returns the words that it did not use, and its caller decides whether the cell is readable
// without them.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/csv/csv_numbers.h"
#include "sim/run/offer.h"

namespace stepcast {

inline constexpr double kHoursPerQuotedMonth = 365.0 * 24 / 12;
/// The maximum number of GPUs in one cloud instance, even if NVLink connects an entire rack.
inline constexpr std::int64_t kMaxInstanceGpus = 16;

inline constexpr std::string_view kQuoteNegations = "no non not without";
inline constexpr std::string_view kSpotWords = "spot preemptible interruptible";

using QuoteWords = std::vector<std::string>;

/// Splits `text` into lowercase words, numbers and symbols. For example, "$2.10/GPU-hr" becomes
/// "$", "2.10", "per", "gpu" and "hr".
QuoteWords quote_words(const std::string& text);

/// Like quote_words(), but also splits a heading such as "SpotPrice" or "GPUType".
QuoteWords heading_words(const std::string& heading);

/// Returns whether any of `words` matches an entry of the space-separated `list`. An entry may
/// contain `*` wildcards.
bool has_word(const QuoteWords& words, std::string_view list);

/// Returns those of `words` that match no entry of `list`.
QuoteWords words_except(QuoteWords words, std::string_view list);

/// Returns the rows of `table` in quote_words.tsv, without their first cell.
const std::vector<std::vector<std::string>>& word_table(const std::string& table);
/// Returns the words of a table that has only one list.
inline const std::string& word_list(const std::string& table) { return word_table(table)[0][0]; }

/// Replaces the phrases of `table` with their keywords, such as "pay as you go" with "ondemand".
QuoteWords with_keywords(const QuoteWords& words, const std::string& table);

/// Returns whether a cell holds no value, as "", "-" and "N/A" do.
bool is_blank_cell(const std::string& text);

/// Parses "yes", "false", "1", a check mark and the like.
std::optional<bool> read_yes_or_no(const std::string& text);

/// Returns the currency other than USD that `words` name, or a scale such as "k" in "$k", or "".
std::string foreign_money(const QuoteWords& words);

struct QuotedTerm {
  std::optional<Term> term = {};
  double hours = 0;  ///< the length of the commitment
  bool is_readable = true;
  QuoteWords unused = {};

  bool is_stated() const { return term || hours > 0; }
};

/// Parses a term such as "1 Year Reserved", "min. 2 weeks" or "Pay as you go". A number without a
/// unit counts `unit_hours`, and is unreadable if that is 0.
QuotedTerm read_term(const QuoteWords& words, double unit_hours = 0);

/// Returns the term within a name, such as "Acme (spot)", whose other words and numbers are
/// skipped.
QuotedTerm term_in_name(const QuoteWords& words);

enum class PriceBasis : std::uint8_t { kUnstated, kGpu, kInstance, kCluster };

struct PriceUnit {
  PriceBasis basis = PriceBasis::kUnstated;
  double hours = 0;       ///< the number of hours that the price covers, or 0 if not stated
  std::int64_t gpus = 0;  ///< the GPU count in the unit, such as 8 for "per 8-GPU node"
  bool is_percent = false;
  QuoteWords rest = {};  ///< the remaining words, which may state a term

  /// Takes from `other` what this unit does not state.
  void complete(const PriceUnit& other);
};

PriceUnit read_price_unit(const QuoteWords& words);

struct QuotedPrice {
  std::optional<double> amount = {};  ///< the upper end of a range; empty if there is no amount
  bool is_withheld = false;           ///< The cell says "Contact sales" or the like.
  bool is_lowest = false;             ///< whether this is a starting price, as in "from $2"
  PriceUnit unit = {};
  DecimalMark mark = DecimalMark::kUnknown;  ///< the decimal mark that the amount itself shows
  bool needs_mark = false;  ///< The amount depends on the decimal mark, as "14.300" does.
};

QuotedPrice read_price(const std::string& text, DecimalMark mark);

/// Returns `text` without a final remark that has another price, as in "$3 ($2 reserved)".
std::string without_other_price(const std::string& text);

enum class CountBound : std::uint8_t { kExact, kAtLeast, kAtMost };

struct QuotedCount {
  std::int64_t number = 0;  ///< the number of GPUs or nodes, or 0 for any number
  CountBound bound = CountBound::kExact;
  bool counts_nodes = false;
  std::int64_t gpus_per_node = 0;  ///< GPUs per node if stated, such as 8 for "32 x 8"
};

/// Parses a count such as "8x", "256 (32 nodes)", "8 GPUs x 4 nodes", "64+" or "up to 512 GPUs".
std::optional<QuotedCount> read_count(const std::string& text);

/// Which units a heading gives to the numbers under it. "Max GPUs per node" names only GPUs, "GPU
/// nodes" only nodes, and "Max instance size" neither.
struct HeadingUnits {
  bool gpus = false, nodes = false;
};
HeadingUnits read_heading_units(const std::string& heading);

using QuotedDate = std::chrono::sys_time<std::chrono::minutes>;

/// Parses a date such as "2026-12-03T09:00Z", "3 Dec 2026", "25.12.2026" or "June 2026".
/// `is_day_first` decides a date such as "03/12/2026". A month stands for its first day, or with
/// `is_end` for its last.
std::optional<QuotedDate> read_quoted_date(const std::string& text, bool is_day_first,
                                           bool is_end = false);

/// Parses "now", "Sold out", a bare number in stock and the like. A cell with any other word, such
/// as a lead time, is unreadable.
std::optional<bool> read_availability(const std::string& text);

}  // namespace stepcast
