// Reads numbers with a suffix, such as "500k" and "3T", in options and in files.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace stepcast {

/// Returns the value of `text` for the field or option `name` (with underscores), or nothing unless
/// it is a number followed by k, M, B or T. These are powers of 1,000, but of 1,024 for the sizes
/// that are customarily powers of two: a seq_len or another limit of "8k" is 8,192, and "2k" GPUs
/// are 2,048, whereas a mean length of "2k" is 2,000.
/// Tokens, samples and budgets may also be written as "300,000" or "2 trillion", and amounts of
/// money with "$" or "USD".
std::optional<double> suffixed_number(std::string_view name, std::string_view text);

/// Returns `text` without "$", "US$" or "USD" before or after it.
std::string_view without_currency(std::string_view text);

/// Reads a price in USD per hour, such as "2.5", "$2.50" or "2.50 USD/h".
std::optional<double> hourly_price(std::string_view text);

/// Returns why `text` is rejected as a count or an amount if its point may separate thousands, as
/// in "50.000", and otherwise "".
std::string ambiguous_point(std::string_view text);

/// Returns "67000 USD" for "$67000" or "67,000 USD", likewise for rates, and any other `text`
/// unchanged. Throws Error(kUsage) for an amount that ambiguous_point() rejects.
std::string typed_money(std::string_view text);

/// Returns whether files may give the field `key` as text with a suffix.
bool takes_suffix(std::string_view key);

/// The JSON Schema pattern that matches a number with a suffix, such as "8k".
inline constexpr std::string_view kSuffixPattern = "^[0-9.]+ ?[kKMbBtT]$";

}  // namespace stepcast
