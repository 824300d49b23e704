// Streams a training log as plain lines, and finds the figures in them.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace stepcast {

/// A line of a log, or one drawing of a progress bar, without terminal codes.
struct PlainLine {
  /// Ends in a space, unless it is the end of a file that was cut off in the middle of a line.
  std::string_view text;
  std::int64_t number = 0;     ///< counts line feeds, from 1
  bool is_nested_bar = false;  ///< The cursor returns to the line above afterwards.

  bool has(std::string_view part) const { return text.find(part) != std::string_view::npos; }
};

/// Calls `take` with each nonempty line of `file`, which may be compressed with gzip. Only the
/// first MiB of a line is kept. After each block it calls `goes_on` with the bytes of text so far
/// and the share of the file that is read, and stops if that returns false. Throws as LineReader
/// does.
void for_each_log_line(const std::string& file, const std::function<void(const PlainLine&)>& take,
                       const std::function<bool(std::uint64_t bytes, double share)>& goes_on);

/// Returns what follows the first `label` in `text`, or nothing if there is no such label.
std::optional<std::string_view> text_after(std::string_view text, std::string_view label);

/// Removes a number such as "12.5", "1e-3" or "4,376" from the start of `text`, after any spaces,
/// quotes, colons and equals signs, and returns it. Returns nothing for a number that is negative,
/// above 10^15, or at the very end of `text`, where it may be incomplete.
std::optional<double> take_number(std::string_view& text);

/// Returns the number that follows the first `label` in `text`, as take_number() reads it.
std::optional<double> number_after(std::string_view text, std::string_view label);
/// Returns that number as an integer, or 0 if there is none.
std::int64_t count_after(std::string_view text, std::string_view label);

/// Returns the labels that launchers put at the start of `line`, such as "3: [rank0]:".
std::string_view launcher_labels(std::string_view line);

}  // namespace stepcast
