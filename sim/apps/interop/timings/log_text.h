// Splits a training log into lines without terminal escape codes, and extracts numbers from the
// lines.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "sim/base/input/byte_stream.h"

namespace stepcast {

/// A line of a log, or one update of a progress bar, without terminal codes.
struct PlainLine {
  /// The line's text, with its line terminator replaced by a space. The space is missing if the
  /// file ends in the middle of this line.
  std::string_view text;
  std::int64_t number = 0;  ///< the 1-based line number; a carriage return does not increment it
  /// True if the line ended with a cursor-up code, as a nested progress bar does.
  bool is_nested_bar = false;

  bool has(std::string_view part) const { return text.find(part) != std::string_view::npos; }
};

/// Calls `take` with each nonempty line of `text`, truncated to 1 MiB. A longer JSON array arrives
/// in pieces. After each block of input, calls `goes_on` with the total number of bytes read, and
/// stops if `goes_on` returns false.
void for_each_log_line(ByteStream text, const std::function<void(const PlainLine&)>& take,
                       const std::function<bool(std::uint64_t bytes)>& goes_on);
/// Calls `take` with each complete line of `text`.
void for_each_log_line(std::string_view text, const std::function<void(const PlainLine&)>& take);

inline bool is_ascii_digit(char c) { return c >= '0' && c <= '9'; }
inline bool is_ascii_letter(char c) { return (c | 0x20) >= 'a' && (c | 0x20) <= 'z'; }

/// Returns what follows the first `label` in `text`, or nothing if there is no such label.
std::optional<std::string_view> text_after(std::string_view text, std::string_view label);

inline constexpr double kMaxLoggedNumber = 1e15, kMaxFlops = 1e30;

/// Parses a number such as "12.5", "1e-3" or "4,376" at the start of `text`, and advances `text`
/// past it. Leading spaces, quotes, colons and equals signs are skipped. Returns nullopt if the
/// number is negative, exceeds `most`, or reaches the end of `text` and so may be truncated.
std::optional<double> take_number(std::string_view& text, double most = kMaxLoggedNumber);

/// Returns the number after the first `label` in `text`, parsed by take_number(). Returns nullopt
/// unless `ending` directly follows the number. This check ensures that no digits are missing,
/// because a log line can be truncated or interrupted anywhere.
std::optional<double> number_after(std::string_view text, std::string_view label,
                                   std::string_view ending);
/// Returns the integer between the first `label` in `text` and `ending`, or 0 if there is none. See
/// number_after().
std::int64_t count_after(std::string_view text, std::string_view label, std::string_view ending);

/// Returns the labels that launchers put at the start of `line`, such as "3: [rank0]:".
std::string_view launcher_labels(std::string_view line);

/// Returns `line` without its launcher_labels() and without leading or trailing spaces.
std::string_view bare_line(std::string_view line);

/// Returns whether `line` contains only a number or a fragment of a number. Such a line may
/// continue a number that was cut off in an earlier line.
bool is_rest_of_number(std::string_view line);

}  // namespace stepcast
