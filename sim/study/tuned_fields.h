// What `stepcast tune` varies: fields of a scenario, each with the values that it may take.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace stepcast {

struct TunedField {
  std::string name;                 ///< a scenario field such as "plan.tp", or "learning_rate"
  std::vector<std::string> values;  ///< in order of preference; empty: the range `from` to `to`
  double from = 0, to = 0;

  bool is_range() const { return values.empty(); }
};

/// Parses "plan.between_sites.period=10,50,500", or the log-uniform range
/// "learning_rate=1e-4..1e-1". Throws Error(kUsage).
TunedField read_tuned_field(const std::string& text);

/// One combination to try: a value for each tuned field, in the order of the fields.
using TunedValues = std::vector<std::string>;

/// Returns all combinations of the fields' values, the last field changing fastest. No field may be
/// a range.
std::vector<TunedValues> all_combinations(const std::vector<TunedField>& fields);

/// Returns at most `count` combinations by Latin hypercube sampling (McKay et al. 1979). Each value
/// of a field occurs about equally often, and a range has one sample in each of `count` equal
/// intervals.
std::vector<TunedValues> some_combinations(const std::vector<TunedField>& fields, std::size_t count,
                                           std::uint64_t seed);

/// Formats a combination: "plan.tp=4, plan.pp=2".
std::string tuned_text(const std::vector<TunedField>& fields, const TunedValues& values);

}  // namespace stepcast
