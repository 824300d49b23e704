#include "sim/apps/interop/timings/log_numbers.h"

#include <cmath>

#include "sim/apps/interop/timings/log_text.h"

namespace stepcast {
namespace {

/// Only so many values are examined, which bounds the time and the memory.
constexpr std::int64_t kMaxExaminedValues = 1 << 14;
/// This limit keeps the time for a list such as "1,2,3,..." linear in its length.
constexpr std::size_t kMaxNumberBytes = 64;

bool is_measurement_role(FieldRole role) {
  return role == FieldRole::kSpeed || role == FieldRole::kMemory || role == FieldRole::kDataWait ||
         role == FieldRole::kEpochTime || role == FieldRole::kRemainingTime;
}

bool has_comma(std::string_view number) { return number.find(',') != std::string_view::npos; }

}  // namespace

ParsedNumber take_point_number(std::string_view& text) {
  std::string_view number = leading_number(text.substr(0, kMaxNumberBytes));
  ParsedNumber parsed = parse_table_number(number, DecimalMark::kPoint);
  if (parsed.bad != BadNumber::kNone || decimal_mark_of(number) == DecimalMark::kComma) {
    number = number.substr(0, number.find(','));
    number = number.substr(0, number.find('.', number.find('.') + 1));
    parsed = parse_table_number(number, DecimalMark::kPoint);
  }
  if (parsed.bad != BadNumber::kNone) parsed.value = NAN;
  text.remove_prefix(number.size());
  return parsed;
}

/// A space groups the digits of "time 1 951 ms", but separates two numbers in "step 10 951 ms".
std::string_view LogNumbers::extent(std::string_view text, const FieldMeaning& field,
                                    NumberPlace place) {
  const std::string_view joined = leading_number(text, /*joins_words=*/true);
  if (joined.size() < 5 || place >= NumberPlace::kCell || is_measurement_role(field.role) ||
      (place == NumberPlace::kAfterCounter && field.name.empty()))
    return joined;
  const std::string_view word = leading_number(text);
  if (word.size() == joined.size() || field.role < FieldRole::kTokenCounter ||
      std::ssize(columns_) > kMaxExaminedValues)
    return word;
  // A leading zero, as in "step 1 000", shows that a counter has groups.
  bool& has_spaces = columns_[field.id].has_spaces;
  has_spaces |= joined[word.size() + 1] == '0' && joined.find('.') == std::string_view::npos;
  return has_spaces ? joined : word;
}

void LogNumbers::learn(std::string_view number, const FieldMeaning& field) {
  if (all_.values >= kMaxExaminedValues || number.find_first_of(".,") == std::string_view::npos)
    return;
  DecimalMark mark = decimal_mark_of(number);
  // A loss is assumed to be below a thousand.
  if (mark == DecimalMark::kUnknown && field.key.ends_with("loss"))
    mark = has_comma(number) ? DecimalMark::kComma : DecimalMark::kPoint;
  for (Column* column : {&columns_[field.id], &all_}) {
    column->marks.add(mark);
    ++column->values;
  }
}

DecimalMark LogNumbers::mark_for(const FieldMeaning& field) const {
  MarkCounts marks = all_.marks;
  if (marks.commas == 0) return DecimalMark::kPoint;
  // A few values do not outweigh the log, since a broken line turns "6,200" into "6,2".
  if (const auto own = columns_.find(field.id); own != columns_.end())
    if (const Column& column = own->second;
        column.marks.points + column.marks.commas > 4 + column.values / 10)
      marks = column.marks;
  return marks.commas > marks.points ? DecimalMark::kComma : DecimalMark::kPoint;
}

ParsedNumber LogNumbers::take(std::string_view& text, const FieldMeaning& field,
                              NumberPlace place) {
  const std::string_view number = extent(text.substr(0, kMaxNumberBytes), field, place),
                         rest = text.substr(number.size());
  const bool is_count = field.role >= FieldRole::kTokenCounter;
  const bool is_single = place >= NumberPlace::kCell || field.role == FieldRole::kLoss ||
                         is_measurement_role(field.role);
  if (is_single || number.starts_with("0.")) learn(number, field);
  DecimalMark mark = mark_for(field);
  if (has_comma(number)) {
    if (place == NumberPlace::kSemicolonCell && all_.marks.points == 0 && !is_count)
      mark = DecimalMark::kComma;
    // The comma of "1,94 s" is a decimal comma, unlike those of "step 1,2" and "[1,2]".
    const bool may_be_list = is_count || field.role == FieldRole::kEpoch || rest.empty() ||
                             (rest[0] != ' ' && !is_ascii_letter(rest[0]));
    if (!is_single && may_be_list && mark == DecimalMark::kPoint) return take_point_number(text);
  }
  ParsedNumber parsed = parse_table_number(number, mark);
  if (parsed.bad != BadNumber::kNone) {
    if (field.role != FieldRole::kSpeed || number.find('.') < number.rfind(','))
      return take_point_number(text);
    parsed.value = NAN;
  }
  text = rest;
  return parsed;
}

}  // namespace stepcast
