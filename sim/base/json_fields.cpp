#include "sim/base/json_fields.h"

#include <algorithm>
#include <utility>

#include "sim/base/field_watch.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"

namespace stepcast {
namespace {

constexpr std::size_t kShownUnknownKeys = 20;
/// Reading stops at this number, since a wrong file can have millions of errors.
constexpr std::size_t kMaxCollectedProblems = 1000;
constexpr std::string_view kAlwaysAllowed[] = {"$schema", "comment"};

constexpr Dtype kFieldDtypes[] = {Dtype::kFp32, Dtype::kTf32, Dtype::kFp16, Dtype::kBf16,
                                  Dtype::kFp8};
constexpr Grade kGrades[] = {Grade::kMeasured, Grade::kFitted, Grade::kTransferred,
                             Grade::kAssumed};

/// The names of enumerators, in the order of `values`.
template <typename Enum, std::size_t N>
std::vector<std::string_view> names_of(const Enum (&values)[N]) {
  std::vector<std::string_view> names;
  for (const Enum value : values) names.push_back(name_of(value));
  return names;
}

template <typename Enum, std::size_t N>
std::size_t index_of(const Enum (&values)[N], Enum wanted) {
  return static_cast<std::size_t>(std::find(values, values + N, wanted) - values);
}

std::string joined(std::span<const std::string> names) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
  return text;
}

std::string quoted_list(std::span<const std::string_view> names) {
  std::string text;
  for (const std::string_view name : names)
    text += (text.empty() ? "\"" : ", \"") + std::string(name) + "\"";
  return text;
}

/// The rule that `value` breaks, if any: "at least 1".
std::string broken_rule(std::int64_t value, IntegerRange range) {
  if (value < range.min) return "at least " + std::to_string(range.min);
  if (value > range.max) return "at most " + std::to_string(range.max);
  return "";
}

std::string broken_rule(double value, NumberRange range) {
  if (range.exclude_min && value <= range.min) return "more than " + number_text(range.min);
  if (value < range.min) return "at least " + number_text(range.min);
  if (value > range.max) return "at most " + number_text(range.max);
  return "";
}

std::string expected_text(IntegerRange range) {
  return "a whole number from " + std::to_string(range.min) + " to " + std::to_string(range.max);
}

std::string expected_text(NumberRange range) {
  return std::string("a number ") + (range.exclude_min ? "above " : "from ") +
         number_text(range.min) + (range.exclude_min ? ", up to " : " to ") +
         number_text(range.max);
}

/// What a required number becomes after a mistake: inside its range, so that nobody divides by an
/// excluded zero.
double harmless_number(NumberRange range) {
  if (!range.exclude_min) return range.min;
  return range.max >= range.min + 1 ? range.min + 1 : range.max;
}

/// Returns the number that a text such as "3T" stands for, and any other value as it is.
JsonValue without_suffix(std::string_view key, const JsonValue& value) {
  if (!value.is_string() || !takes_suffix(key)) return value;
  const auto number = suffixed_number(key, *value.as_string());
  return number ? parse_json(number_text(*number, 17), "").root() : value;
}

}  // namespace

void Problems::add(Problem problem) {
  problems_.push_back(std::move(problem));
  if (problems_.size() >= kMaxCollectedProblems) raise_if_any();
}

void Problems::raise_if_any(ErrorKind kind) const {
  if (problems_.empty()) return;
  const bool unsupported = (kind == ErrorKind::kInput || kind == ErrorKind::kInfeasible) &&
                           std::ranges::all_of(problems_, &Problem::unsupported);
  throw Error(unsupported ? ErrorKind::kUnsupported : kind, problems_);
}

Fields::Fields(JsonValue value, Problems& problems)
    : value_(std::move(value)), problems_(problems) {
  if (!value_.is_object()) reject_value(value_, "must be an object {...}");
}

bool Fields::has(std::string_view key) const {
  FieldWatch::report(value_, {.key = key});
  return value_.member(key).has_value();
}

std::optional<JsonValue> Fields::find(std::string_view key, std::string_view expected) {
  FieldWatch::report(value_, {.key = key});
  if (std::find(asked_.begin(), asked_.end(), key) == asked_.end()) asked_.emplace_back(key);
  std::optional<JsonValue> found = value_.member(key);
  if (!found && !expected.empty())
    add(key, ": missing; expected " + std::string(expected), false, problem_code::kMissing);
  return found;
}

void Fields::reject(std::string_view key, std::string message) {
  add(key, std::move(message), false);
}

void Fields::reject_as_unsupported(std::string_view key, std::string message) {
  add(key, std::move(message), true);
}

void Fields::add(std::string_view key, std::string message, bool unsupported,
                 std::string_view code) {
  if (!value_.is_object()) return;  // that is the mistake to mend first, and it is reported
  const std::optional<JsonValue> found = value_.member(key);
  Problem problem = (found ? *found : value_).problem(std::move(message));
  if (!found)
    problem.path =
        value_.path().empty() ? std::string(key) : value_.path() + "." + std::string(key);
  problem.unsupported = unsupported;
  problem.code = code;
  problems_.add(std::move(problem));
}

void Fields::reject_value(const JsonValue& found, const std::string& rule) {
  Problem problem = found.problem("= " + found.excerpt() + " " + rule);
  problem.code = problem_code::kBadValue;
  problem.fields = {{"value", found.excerpt()}};
  problems_.add(std::move(problem));
}

std::optional<std::int64_t> Fields::read_integer(std::string_view key, IntegerRange range,
                                                 bool required) {
  FieldWatch::report(value_, {.key = key, .type = FieldRequest::Type::kInteger, .integers = range});
  const std::optional<JsonValue> found = find(key, required ? expected_text(range) : "");
  if (!found) return std::nullopt;
  const std::optional<std::int64_t> value = without_suffix(key, *found).as_integer();
  const std::string rule = value ? broken_rule(*value, range) : "a whole number";
  if (rule.empty()) return value;
  reject_value(*found, "must be " + rule);
  return std::nullopt;
}

std::optional<double> Fields::read_number(std::string_view key, NumberRange range, bool required) {
  FieldWatch::report(value_, {.key = key, .type = FieldRequest::Type::kNumber, .numbers = range});
  const std::optional<JsonValue> found = find(key, required ? expected_text(range) : "");
  if (!found) return std::nullopt;
  const std::optional<double> value = without_suffix(key, *found).as_number();
  const std::string rule = value ? broken_rule(*value, range) : "a number";
  if (rule.empty()) return value;
  reject_value(*found, "must be " + rule);
  return std::nullopt;
}

std::optional<bool> Fields::read_boolean(std::string_view key, bool required) {
  FieldWatch::report(value_, {.key = key, .type = FieldRequest::Type::kBoolean});
  const std::optional<JsonValue> found = find(key, required ? "true or false" : "");
  if (!found) return std::nullopt;
  const std::optional<bool> value = found->as_boolean();
  if (!value) reject_value(*found, "must be true or false");
  return value;
}

std::optional<std::string> Fields::read_text(std::string_view key, bool required) {
  FieldWatch::report(value_, {.key = key, .type = FieldRequest::Type::kText});
  const std::optional<JsonValue> found = find(key, required ? "text in double quotes" : "");
  if (!found) return std::nullopt;
  std::optional<std::string> value = found->as_string();
  if (!value)
    reject_value(*found, "must be text in double quotes");
  else if (key == "name" && has_control_characters(*value))
    problems_.add(found->problem(
        ": holds a line break or another control character; a name is printed on one line"));
  return value;
}

std::optional<std::size_t> Fields::read_choice(std::string_view key,
                                               std::span<const std::string_view> names,
                                               bool required) {
  FieldWatch::report(value_, {.key = key, .type = FieldRequest::Type::kChoice, .choices = names});
  const std::string rule = "one of " + quoted_list(names);
  const std::optional<JsonValue> found = find(key, required ? rule : "");
  if (!found) return std::nullopt;
  const std::string word = found->as_string().value_or("");
  const auto place = std::find(names.begin(), names.end(), word);
  if (found->is_string() && place != names.end())
    return static_cast<std::size_t>(place - names.begin());
  std::string message = "must be " + rule;
  const std::vector<std::string> owned(names.begin(), names.end());
  if (const auto nearest = nearest_name(word, owned))
    message += "; did you mean \"" + *nearest + "\"?";
  reject_value(*found, message);
  return std::nullopt;
}

template <typename Q>
std::optional<Q> Fields::read_quantity(std::string_view key, bool required, bool allow_zero) {
  FieldWatch::report(value_, {.key = key, .type = FieldRequest::Type::kQuantity});
  const std::string_view example = quantity_example<Q>();
  const std::optional<JsonValue> found = find(key, required ? example : "");
  if (!found) return std::nullopt;
  const std::optional<std::string> text = found->as_string();
  std::string why = "must be text with its unit, " + std::string(example);
  const std::optional<Q> value = text ? parse_quantity<Q>(*text, why) : std::nullopt;
  if (value && (allow_zero || value->value() > 0)) return value;
  if (value) why = "must be more than zero";
  reject_value(*found, why);
  return std::nullopt;
}

std::int64_t Fields::integer(std::string_view key, IntegerRange range) {
  return read_integer(key, range, true).value_or(range.min);
}
std::int64_t Fields::integer(std::string_view key, IntegerRange range, std::int64_t otherwise) {
  return read_integer(key, range, false).value_or(otherwise);
}

double Fields::number(std::string_view key, NumberRange range) {
  return read_number(key, range, true).value_or(harmless_number(range));
}
double Fields::number(std::string_view key, NumberRange range, double otherwise) {
  return read_number(key, range, false).value_or(otherwise);
}

bool Fields::boolean(std::string_view key) { return read_boolean(key, true).value_or(false); }
bool Fields::boolean(std::string_view key, bool otherwise) {
  return read_boolean(key, false).value_or(otherwise);
}

std::string Fields::text(std::string_view key) { return read_text(key, true).value_or(""); }
std::string Fields::text(std::string_view key, std::string otherwise) {
  return read_text(key, false).value_or(std::move(otherwise));
}

std::size_t Fields::choice(std::string_view key, std::span<const std::string_view> names) {
  return read_choice(key, names, true).value_or(0);
}
std::size_t Fields::choice(std::string_view key, std::span<const std::string_view> names,
                           std::size_t otherwise) {
  return read_choice(key, names, false).value_or(otherwise);
}

template <typename Q>
Q Fields::quantity(std::string_view key, bool allow_zero) {
  return read_quantity<Q>(key, true, allow_zero).value_or(Q(1));
}
template <typename Q>
Q Fields::quantity(std::string_view key, Q otherwise, bool allow_zero) {
  return read_quantity<Q>(key, false, allow_zero).value_or(otherwise);
}

Dtype Fields::dtype(std::string_view key) {
  return kFieldDtypes[choice(key, names_of(kFieldDtypes))];
}
Dtype Fields::dtype(std::string_view key, Dtype otherwise) {
  return kFieldDtypes[choice(key, names_of(kFieldDtypes), index_of(kFieldDtypes, otherwise))];
}
Grade Fields::grade(std::string_view key, Grade otherwise) {
  return kGrades[choice(key, names_of(kGrades), index_of(kGrades, otherwise))];
}

std::optional<JsonValue> Fields::child(std::string_view key) { return find(key, ""); }
std::optional<JsonValue> Fields::required_child(std::string_view key, std::string_view expected) {
  return find(key, expected);
}

void Fields::finish() { finish(nullptr); }

void Fields::finish(const std::function<std::string(const std::string&)>& advice) {
  bool has_listed_keys = false;
  std::size_t unknown = 0;
  for (const std::string& key : value_.keys()) {
    if (std::find(asked_.begin(), asked_.end(), key) != asked_.end()) continue;
    if (std::ranges::find(kAlwaysAllowed, key) != std::end(kAlwaysAllowed)) continue;
    if (++unknown > kShownUnknownKeys) continue;
    std::string message = ": unknown key";
    if (const std::string fix = advice ? advice(key) : ""; !fix.empty())
      message += "; " + fix;
    else if (const auto nearest = nearest_name(key, asked_))
      message += ", did you mean \"" + *nearest + "\"?";
    else if (!std::exchange(has_listed_keys, true))
      message += "; known here: " + joined(asked_);
    add(key, std::move(message), false, problem_code::kUnknownKey);
  }
  if (unknown > kShownUnknownKeys)
    problems_.add(
        value_.problem(": " + std::to_string(unknown - kShownUnknownKeys) + " more unknown keys"));
}

// quantity() for every type of quantity.h.
template Bytes Fields::quantity(std::string_view, bool);
template Bytes Fields::quantity(std::string_view, Bytes, bool);
template Flops Fields::quantity(std::string_view, bool);
template Flops Fields::quantity(std::string_view, Flops, bool);
template Seconds Fields::quantity(std::string_view, bool);
template Seconds Fields::quantity(std::string_view, Seconds, bool);
template BytesPerSec Fields::quantity(std::string_view, bool);
template BytesPerSec Fields::quantity(std::string_view, BytesPerSec, bool);
template FlopsPerSec Fields::quantity(std::string_view, bool);
template FlopsPerSec Fields::quantity(std::string_view, FlopsPerSec, bool);
template Watts Fields::quantity(std::string_view, bool);
template Watts Fields::quantity(std::string_view, Watts, bool);
template Joules Fields::quantity(std::string_view, bool);
template Joules Fields::quantity(std::string_view, Joules, bool);
template Dollars Fields::quantity(std::string_view, bool);
template Dollars Fields::quantity(std::string_view, Dollars, bool);
template DollarsPerHour Fields::quantity(std::string_view, bool);
template DollarsPerHour Fields::quantity(std::string_view, DollarsPerHour, bool);
template DollarsPerJoule Fields::quantity(std::string_view, bool);
template DollarsPerJoule Fields::quantity(std::string_view, DollarsPerJoule, bool);

}  // namespace stepcast
