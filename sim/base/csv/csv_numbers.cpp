#include "sim/base/csv/csv_numbers.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <string>

namespace stepcast {
namespace {

bool is_decimal_digit(char c) { return c >= '0' && c <= '9'; }

/// The thousands separators other than point and comma: ordinary, no-break, narrow no-break and
/// thin spaces, and straight and curved apostrophes.
constexpr std::string_view kGroupMarks[] = {" ",  "\xC2\xA0",    "\xE2\x80\xAF", "\xE2\x80\x89",
                                            "\'", "\xE2\x80\x99"};

/// The parts of a number's text: "-1.024,5e3" has the sign "-", the digits "1.024,5" and the
/// exponent "e3".
struct NumberParts {
  std::string sign;
  std::string digits;  ///< includes points and commas; other thousands separators become '_'
  std::string exponent;
};

std::optional<NumberParts> split(std::string_view cell) {
  NumberParts parts;
  if (!cell.empty() && (cell[0] == '-' || cell[0] == '+')) {
    if (cell[0] == '-') parts.sign = "-";
    cell.remove_prefix(1);
  }
  while (!cell.empty() && cell[0] != 'e' && cell[0] != 'E') {
    if (is_decimal_digit(cell[0]) || cell[0] == '.' || cell[0] == ',') {
      parts.digits += cell[0];
      cell.remove_prefix(1);
      continue;
    }
    const auto* const mark = std::ranges::find_if(
        kGroupMarks, [&](std::string_view blank) { return cell.starts_with(blank); });
    if (mark == std::end(kGroupMarks)) return std::nullopt;
    parts.digits += '_';
    cell.remove_prefix(mark->size());
  }
  parts.exponent = cell;
  if (parts.exponent.size() > 1 && parts.exponent[1] == '+') parts.exponent.erase(1, 1);
  const bool has_digit = std::ranges::any_of(parts.digits, is_decimal_digit);
  return has_digit ? std::optional(parts) : std::nullopt;
}

/// Returns whether `mark` is a valid thousands separator in `digits`: it must follow one to three
/// digits, and then separate groups of three.
bool groups(std::string_view digits, char mark) {
  const std::size_t first = digits.find(mark);
  if (first == 0 || first > 3 || digits[0] == '0') return false;
  for (std::size_t at = first; at < digits.size(); at += 4) {
    if (digits[at] != mark || at + 4 > digits.size()) return false;
    if (!std::all_of(digits.begin() + static_cast<std::ptrdiff_t>(at) + 1,
                     digits.begin() + static_cast<std::ptrdiff_t>(at) + 4, is_decimal_digit))
      return false;
  }
  return true;
}

DecimalMark mark_of(const NumberParts& parts) {
  const std::string& digits = parts.digits;
  const auto points = std::ranges::count(digits, '.'), commas = std::ranges::count(digits, ',');
  if (points == 0 && commas == 0) return DecimalMark::kUnknown;
  if (points > 0 && commas > 0)
    return digits.rfind('.') > digits.rfind(',') ? DecimalMark::kPoint : DecimalMark::kComma;
  const char mark = points > 0 ? '.' : ',';
  const DecimalMark decimal = points > 0 ? DecimalMark::kPoint : DecimalMark::kComma;
  const DecimalMark other = points > 0 ? DecimalMark::kComma : DecimalMark::kPoint;
  if (points + commas > 1) return groups(digits, mark) ? other : DecimalMark::kUnknown;
  return parts.exponent.empty() && groups(digits, mark) ? DecimalMark::kUnknown : decimal;
}

/// Returns the number in the syntax of from_chars(), or "" if its separators are misplaced.
std::string plain(const NumberParts& parts, DecimalMark mark) {
  const char decimal = mark == DecimalMark::kComma ? ',' : '.';
  const std::size_t end = std::min(parts.digits.find(decimal), parts.digits.size());
  std::string whole = parts.digits.substr(0, end);
  const std::string fraction = parts.digits.substr(end);
  if (!std::all_of(fraction.begin() + (fraction.empty() ? 0 : 1), fraction.end(), is_decimal_digit))
    return "";
  if (const std::size_t at = whole.find_first_of("._,"); at != std::string::npos) {
    const char group = whole[at];
    if (!groups(whole, group)) return "";
    std::erase(whole, group);
  }
  return parts.sign + whole + (fraction.empty() ? "" : "." + fraction.substr(1)) + parts.exponent;
}

}  // namespace

DecimalMark decimal_mark_of(std::string_view cell) {
  if (cell.find_first_of(".,") == std::string_view::npos || cell.size() > 40)
    return DecimalMark::kUnknown;
  const std::optional<NumberParts> parts = split(cell);
  if (!parts) return DecimalMark::kUnknown;
  const DecimalMark mark = mark_of(*parts);
  return mark == DecimalMark::kUnknown || plain(*parts, mark).empty() ? DecimalMark::kUnknown
                                                                      : mark;
}

ParsedNumber parse_table_number(std::string_view cell, DecimalMark mark) {
  const std::optional<NumberParts> parts = split(cell);
  if (!parts) return {.bad = BadNumber::kNoNumber};
  DecimalMark own = mark_of(*parts);
  if (own == DecimalMark::kUnknown && parts->digits.find_first_of(".,") != std::string::npos) {
    // The cell alone is ambiguous, as "1.024" is, so the table's decimal mark decides. If that is
    // unknown too, a point counts as decimal, because programs do not use it as a thousands
    // separator.
    const bool has_point = parts->digits.find('.') != std::string::npos;
    if (mark == DecimalMark::kBoth || (mark == DecimalMark::kUnknown && !has_point))
      return {.bad = BadNumber::kAmbiguous};
    own = mark;
  }
  const std::string text = plain(*parts, own);
  ParsedNumber number;
  const char* end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number.value);
  if (text.empty() || error != std::errc() || stop != end || !std::isfinite(number.value))
    number.bad = BadNumber::kNoNumber;
  return number;
}

}  // namespace stepcast
