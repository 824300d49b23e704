#include "sim/apps/choose/study/tuned_fields.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "sim/base/answer/figures.h"
#include "sim/base/error.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/numerics/random_draws.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::size_t kMaxCombinations = 1'000'000;

Error usage(const std::string& text, const std::string& why) {
  return {ErrorKind::kUsage, "--vary \"" + text + "\": " + why +
                                 "; expected a field and its values, as in "
                                 "plan.between_sites.period=10,50,500 or learning_rate=1e-4..1e-1"};
}

std::string_view without_outer_spaces(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t") + 1);
}

std::optional<double> range_end(std::string_view text) {
  text = without_outer_spaces(text);
  const auto number = number_of<double>(text);
  return number ? number : suffixed_number("batch_size", text);
}

/// Splits `list` at its commas, except those inside a JSON array or object.
std::vector<std::string> split(std::string_view list) {
  std::vector<std::string> parts(1);
  for (int depth = 0; const char c : list) {
    depth += int{c == '[' || c == '{'} - int{c == ']' || c == '}'};
    if (c == ',' && depth <= 0)
      parts.emplace_back();
    else
      parts.back() += c;
  }
  for (std::string& part : parts) part = std::string(without_outer_spaces(part));
  return parts;
}

void require_distinct_fields(const std::vector<TunedField>& fields) {
  for (const TunedField& field : fields)
    if (std::ranges::count(fields, field.name, &TunedField::name) > 1)
      throw usage(field.name, "is varied twice");
}

template <typename Value>
void shuffle(std::vector<Value>& values, RandomDraws& draws) {
  for (std::size_t i = values.size(); i > 1; --i)
    std::swap(values[i - 1],
              values[static_cast<std::size_t>(draws.uniform() * static_cast<double>(i))]);
}

/// Returns the field's value at the quantile `position`, in (0, 1). A range is log-uniform.
std::string value_at(const TunedField& field, double position) {
  if (field.is_range())
    return fmt::format("{:.3g}",
                       field.from * exponential(position * natural_log(field.to / field.from)));
  const double size = static_cast<double>(field.values.size());
  return field.values[static_cast<std::size_t>(position * size)];
}

}  // namespace

TunedField read_tuned_field(const std::string& text) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos || equals == 0) throw usage(text, "names no field");
  TunedField field{
      .name = std::string(without_outer_spaces(std::string_view(text).substr(0, equals))),
      .values = {}};
  const std::string_view said = std::string_view(text).substr(equals + 1);
  const bool has_paths = said.find("../") != std::string_view::npos;
  if (const std::size_t dots = said.find(".."); dots != std::string_view::npos && !has_paths) {
    const auto from = range_end(said.substr(0, dots)), to = range_end(said.substr(dots + 2));
    if (!from || !to || !(*from > 0 && *from < *to && *to <= 1e300))
      throw usage(text, "a range goes from one positive number to a larger one");
    field.from = *from;
    field.to = *to;
    return field;
  }
  field.values = split(said);
  if (std::ranges::any_of(field.values, &std::string::empty)) throw usage(text, "lacks a value");
  return field;
}

std::string pair_fields(std::vector<TunedField>& fields, const std::vector<std::string>& names) {
  const TunedField* first = nullptr;
  for (const std::string& name : names) {
    const auto field = std::ranges::find(fields, name, &TunedField::name);
    if (field == fields.end() || field->is_range())
      return fmt::format("\"{}\" is not varied over a list of values; pair some of {}", name,
                         fmt::join(list_of(fields, &TunedField::name), ", "));
    if (first == nullptr) first = &*field;
    if (field->values.size() != first->values.size())
      return fmt::format("{} has {}, but {} has {}; give paired fields equally many", first->name,
                         counted(std::ssize(first->values), "value"), name, field->values.size());
    field->is_paired = true;
  }
  return std::ranges::count_if(fields, &TunedField::is_paired) == 1
             ? "names only one field; name at least two, whose values go together"
             : "";
}

std::size_t num_combinations(const std::vector<TunedField>& fields) {
  require_distinct_fields(fields);
  std::size_t count = 1;
  for (bool has_pair = false; const TunedField& field : fields) {
    if (field.is_range())
      throw Error(
          ErrorKind::kUsage,
          fmt::format("--vary {0}: a range works only with tune --live; list the values, as "
                      "in {0}=10,50,500, in order of preference",
                      field.name));
    if (!field.is_paired || !std::exchange(has_pair, true)) count *= field.values.size();
    if (count > kMaxCombinations)
      throw Error(ErrorKind::kUsage, "more than a million combinations; vary fewer fields at once");
  }
  return count;
}

TunedValues combination(const std::vector<TunedField>& fields, std::size_t number) {
  TunedValues values(fields.size());
  std::optional<std::size_t> paired;
  for (std::size_t f = fields.size(); f-- > 0;) {
    const TunedField& field = fields[f];
    const std::size_t size = field.values.size();
    const std::size_t index =
        field.is_paired && paired ? *paired : std::exchange(number, number / size) % size;
    if (field.is_paired) paired = index;
    values[f] = field.values[index];
  }
  return values;
}

std::vector<TunedValues> all_combinations(const std::vector<TunedField>& fields) {
  std::vector<TunedValues> all(num_combinations(fields));
  for (std::size_t i = 0; i < all.size(); ++i) all[i] = combination(fields, i);
  return all;
}

std::vector<TunedValues> some_combinations(const std::vector<TunedField>& fields, std::size_t count,
                                           std::uint64_t seed) {
  require_distinct_fields(fields);
  RandomDraws draws(seed);
  if (std::ranges::none_of(fields, &TunedField::is_range)) {
    std::vector<TunedValues> all = all_combinations(fields);
    if (all.size() <= count) return all;
    shuffle(all, draws);
    all.resize(count);
    return all;
  }
  std::vector<TunedValues> some(count, TunedValues(fields.size()));
  std::vector<std::size_t> paired;
  for (std::size_t f = 0; f < fields.size(); ++f) {
    std::vector<std::size_t> parts(count);
    for (std::size_t i = 0; i < count; ++i) parts[i] = i;
    if (f > 0) shuffle(parts, draws);
    if (fields[f].is_paired && paired.empty()) paired = parts;
    if (fields[f].is_paired) parts = paired;
    for (std::size_t i = 0; i < count; ++i)
      some[i][f] =
          value_at(fields[f], (static_cast<double>(parts[i]) + 0.5) / static_cast<double>(count));
  }
  return some;
}

std::string variant_refusal(const Error& error) {
  const Problem& first = error.problems().front();
  const Problem shown{.file = error.kind() == ErrorKind::kIo ? first.file : "",
                      .path = first.path,
                      .message = first.message};
  return Error(error.kind(), std::vector{shown}).what();
}

std::string tuned_text(const std::vector<TunedField>& fields, const TunedValues& values) {
  std::string text;
  for (std::size_t f = 0; f < fields.size(); ++f)
    text += (f == 0 ? "" : ", ") + fields[f].name + "=" + values[f];
  return text;
}

}  // namespace stepcast
