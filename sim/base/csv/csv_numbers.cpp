#include "sim/base/csv/csv_numbers.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <string>

namespace stepcast {
namespace {

bool is_decimal_digit(char c) { return c >= '0' && c <= '9'; }

/// The thousands separators other than point and comma: ordinary, no-break, narrow no-break and
/// thin spaces, straight and curved apostrophes, and the underscore.
constexpr std::string_view kGroupMarks[] = {
    " ", "\xC2\xA0", "\xE2\x80\xAF", "\xE2\x80\x89", "\'", "\xE2\x80\x99", "_"};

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

std::size_t end_of_digits(std::string_view text, std::size_t at) {
  while (at < text.size() && text[at] >= '0' && text[at] <= '9') ++at;
  return at;
}

/// Parses a number in the syntax of from_chars().
ParsedNumber parse_plain_number(std::string_view text) {
  ParsedNumber number;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number.value);
  if (error != std::errc() || stop != end || !std::isfinite(number.value))
    return {.bad = BadNumber::kNoNumber};
  const std::size_t point = end_of_digits(text, text[0] == '-' ? 1 : 0);
  const std::size_t last =
      point < text.size() && text[point] == '.' ? end_of_digits(text, point + 1) : point;
  std::int16_t exponent = 0;
  if (last < text.size())
    std::from_chars(text.data() + last + (text[last + 1] == '+' ? 2 : 1), end, exponent);
  const int place = exponent - static_cast<int>(last > point ? last - point - 1 : 0);
  double power = 1;
  for (int left = std::min(std::abs(place), 99); left > 0; --left) power *= 10;
  number.resolution = place < 0 ? 1 / power : power;
  return number;
}

}  // namespace

std::string_view leading_number(std::string_view text, bool joins_words) {
  std::size_t end = end_of_digits(text, 0);
  const auto digits_after = [&](std::size_t size) {
    return end_of_digits(text, end + size) - end - size;
  };
  if (end > 0 && end <= 3 && text[0] != '0' && end < text.size() &&
      (joins_words || (text[end] != ' ' && text[end] != '_')))
    for (const std::string_view mark : kGroupMarks)
      while (end < text.size() && text[end] == mark[0] && text.substr(end).starts_with(mark) &&
             digits_after(mark.size()) == 3)
        end += mark.size() + 3;
  while (end < text.size() && (text[end] == '.' || (text[end] == ',' && end > 0)) &&
         digits_after(1) > 0)
    end = end_of_digits(text, end + 1);
  if (end > 0 && end + 1 < text.size() && (text[end] | 0x20) == 'e')
    if (const std::size_t size = text[end + 1] == '-' || text[end + 1] == '+' ? 2 : 1;
        digits_after(size) > 0)
      end = end_of_digits(text, end + size);
  return text.substr(0, end);
}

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
  // A log has millions of plain numbers, which need no copy.
  if (mark == DecimalMark::kPoint)
    if (const ParsedNumber number = parse_plain_number(cell); number.bad == BadNumber::kNone)
      return number;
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
  return parse_plain_number(plain(*parts, own));
}

}  // namespace stepcast
