// Describes the scenario fields that a sweep varies, and enumerates or samples combinations
// of their values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/error.h"

namespace stepcast {

/// The field whose values are whole scenarios.
inline constexpr std::string_view kScenarioField = "scenario";

struct TunedField {
  std::string name;  ///< a scenario field such as "plan.tp", or "learning_rate"
  /// The values to try, in order of preference. If empty, values are sampled from the range `from`
  /// to `to`.
  std::vector<std::string> values;
  double from = 0, to = 0;
  bool is_paired = false;  ///< Paired fields take their first values together, then their second.

  bool is_range() const { return values.empty(); }
};

/// Parses a field name with a list of values, such as "plan.between_sites.period=10,50,500", or
/// with a log-uniform range, such as "learning_rate=1e-4..1e-1". Throws Error(kUsage) for invalid
/// text.
TunedField read_tuned_field(const std::string& text);

/// One combination to try: a value for each tuned field, in the order of the fields.
using TunedValues = std::vector<std::string>;

/// Pairs the fields called `names`. Returns the rule that they break, or "".
std::string pair_fields(std::vector<TunedField>& fields, const std::vector<std::string>& names);

/// Throws Error(kUsage) if a field is a range or is varied twice, or if there are too many.
std::size_t num_combinations(const std::vector<TunedField>& fields);
/// Returns one combination. In their numbering, the last field changes fastest, and paired fields
/// count as the last of them.
TunedValues combination(const std::vector<TunedField>& fields, std::size_t number);
std::vector<TunedValues> all_combinations(const std::vector<TunedField>& fields);

/// Returns at most `count` random combinations of the fields' values. If no field is a range, they
/// are a random subset of all combinations. Otherwise they come from Latin hypercube sampling
/// (McKay et al. 1979): each listed value occurs about equally often, and a range has one sample in
/// each of `count` intervals of equal width on a log scale.
std::vector<TunedValues> some_combinations(const std::vector<TunedField>& fields, std::size_t count,
                                           std::uint64_t seed);

/// Returns why a combination is rejected: the first problem, without its place in generated JSON.
std::string variant_refusal(const Error& error);

/// Formats a combination: "plan.tp=4, plan.pp=2".
std::string tuned_text(const std::vector<TunedField>& fields, const TunedValues& values);

}  // namespace stepcast
