// Streams a training log as plain lines, and finds the figures in them.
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
  /// The line's text. It ends in a space, unless the file was truncated within this line.
  std::string_view text;
  std::int64_t number = 0;     ///< line number, from 1; only line feeds start a new line
  bool is_nested_bar = false;  ///< a nested progress bar, after which the cursor moves up

  bool has(std::string_view part) const { return text.find(part) != std::string_view::npos; }
};

/// Calls `take` with each nonempty line of `text`. Only the first MiB of a line is kept. After each
/// block it calls `goes_on` with the bytes so far, and stops if that returns false.
void for_each_log_line(ByteStream text, const std::function<void(const PlainLine&)>& take,
                       const std::function<bool(std::uint64_t bytes)>& goes_on);

/// Returns what follows the first `label` in `text`, or nothing if there is no such label.
std::optional<std::string_view> text_after(std::string_view text, std::string_view label);

inline constexpr double kMaxLoggedNumber = 1e15, kMaxFlops = 1e30;

/// Removes a number such as "12.5", "1e-3" or "4,376" from the start of `text`, after any spaces,
/// quotes, colons and equals signs, and returns it. Returns nothing for a number that is negative,
/// above `most`, or at the very end of `text`, where it may be incomplete.
std::optional<double> take_number(std::string_view& text, double most = kMaxLoggedNumber);

/// Returns the number that follows the first `label` in `text`, as take_number() reads it, if
/// `ending` follows the number. A line can be cut or interrupted anywhere, so only what follows a
/// number shows that it has all its digits.
std::optional<double> number_after(std::string_view text, std::string_view label,
                                   std::string_view ending);
/// Returns the result of number_after() as an integer, or 0 if there is none.
std::int64_t count_after(std::string_view text, std::string_view label, std::string_view ending);

/// Returns the labels that launchers put at the start of `line`, such as "3: [rank0]:".
std::string_view launcher_labels(std::string_view line);

/// Returns `line` without its launcher_labels() and without leading or trailing spaces.
std::string_view bare_line(std::string_view line);

/// Returns whether `line` has only digits, like the rest of a number that ended an earlier line.
bool is_rest_of_number(std::string_view line);

}  // namespace stepcast
