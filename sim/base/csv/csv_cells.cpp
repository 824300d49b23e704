// Reads the cells of a CSV row as text, numbers or booleans.
#include <cmath>

#include "sim/base/csv/csv.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

std::string shorten(const std::string& text) {
  return text.size() <= 40 ? text : text.substr(0, 37) + "...";
}

/// Removes a unit from `cell` if the column's name ends in that unit: "1.42 s" in the column
/// step_time_s becomes "1.42".
std::string without_unit(std::string cell, std::string_view column) {
  const std::size_t blank = cell.find_last_of(' ');
  if (blank != std::string::npos && blank + 1 < cell.size() &&
      column.ends_with("_" + lower_case(cell.substr(blank + 1))))
    cell.resize(blank);
  return cell;
}

}  // namespace

bool has_decimal_comma(const std::string& cell, std::string_view column) {
  return decimal_mark_of(without_unit(cell, column)) == DecimalMark::kComma;
}

void CsvCells::reject(std::string_view column, const std::string& rule) const {
  throw Error(ErrorKind::kInput,
              {Problem{.file = table_.file,
                       .line = record_.line,
                       .path = std::string(column),
                       .message = "= \"" + shorten(text(column)) + "\" " + rule}});
}

std::string CsvCells::text(std::string_view column) const {
  const std::optional<std::size_t> index = table_.column(column);
  return index ? record_.fields[*index] : std::string();
}

std::string CsvCells::keyword(std::string_view column) const { return lower_case(text(column)); }

std::optional<double> CsvCells::figure(std::string_view column, const std::string& kind,
                                       DecimalMark mark) const {
  const std::string cell = without_unit(text(column), column);
  if (cell.empty()) return std::nullopt;
  const ParsedNumber number = parse_table_number(cell, mark);
  if (number.bad == BadNumber::kAmbiguous)
    reject(column,
           "is ambiguous: the separator could be a thousands or a decimal mark; write it without "
           "thousands separators and with a decimal point");
  if (number.bad == BadNumber::kNoNumber)
    reject(column, "must be " + kind + ", or empty when it was not published");
  return number.value;
}

std::optional<std::int64_t> CsvCells::integer(std::string_view column) const {
  constexpr double kExact = 9007199254740992.0;  // 2^53: up to here doubles hold every integer
  const std::string kind = "a whole number";
  if (const auto whole = number_of<std::int64_t>(text(column))) return whole;
  const std::optional<double> number = figure(column, kind, table_.decimal_mark);
  if (!number) return std::nullopt;
  if (*number != std::trunc(*number) || std::abs(*number) > kExact)
    reject(column, "must be " + kind + ", or empty when it was not published");
  return static_cast<std::int64_t>(*number);
}

std::optional<double> CsvCells::number(std::string_view column) const {
  // Most tables with commas between their cells have decimal points, and a "0,1" in another column
  // may be a list. So only the column itself can show that "3.612" means 3,612.
  const bool is_unproven = table_.decimal_mark == DecimalMark::kComma && table_.separator == ',' &&
                           text(column).find('.') != std::string::npos &&
                           !table_.shows_decimal_comma.at(table_.column(column).value());
  return figure(column, "a number", is_unproven ? DecimalMark::kBoth : table_.decimal_mark);
}

std::optional<bool> CsvCells::flag(std::string_view column) const {
  const std::string cell = keyword(column);
  if (cell.empty()) return std::nullopt;
  for (const std::string_view word : {"1", "1.0", "true", "yes"})
    if (cell == word) return true;
  for (const std::string_view word : {"0", "0.0", "false", "no"})
    if (cell == word) return false;
  reject(column, "must be 1, 0, or empty when it was not published");
}

}  // namespace stepcast
