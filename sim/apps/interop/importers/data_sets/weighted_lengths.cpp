#include "sim/apps/interop/importers/data_sets/weighted_lengths.h"

#include <algorithm>
#include <cmath>
#include <functional>

#include "sim/plan/fields/length_fields.h"

namespace stepcast {
namespace {

/// Returns how many quantiles to use so that the last one, which is set to the maximum length,
/// raises the mean by at most 1 %. `sample` must be sorted by length, and `sequences` is the sum of
/// its weights.
std::size_t number_of_quantiles(const std::vector<WeightedLength>& sample, double sequences) {
  constexpr double kLeastQuantiles = 5000, kShareOfLongest = 0.01;
  double mean = 0;
  for (const auto& [tokens, weight] : sample)
    mean += static_cast<double>(tokens) * weight / sequences;
  const double needed = static_cast<double>(sample.back().tokens) / (kShareOfLongest * mean);
  const double most = std::min(std::max(sequences, static_cast<double>(sample.size())),
                               static_cast<double>(kMaxListedLengths));
  return static_cast<std::size_t>(std::llround(std::min(std::max(needed, kLeastQuantiles), most)));
}

}  // namespace

std::vector<std::int64_t> equally_likely_lengths(std::vector<WeightedLength> sample) {
  std::vector<std::int64_t> lengths;
  if (std::ranges::adjacent_find(sample, std::not_equal_to(), &WeightedLength::weight) ==
      sample.end()) {
    for (const WeightedLength& one : sample) lengths.push_back(one.tokens);
    return lengths;
  }
  std::ranges::stable_sort(sample, {}, &WeightedLength::tokens);
  double sequences = 0, passed = 0;
  for (const WeightedLength& one : sample) sequences += one.weight;
  const auto count = static_cast<double>(number_of_quantiles(sample, sequences));
  for (const auto& [tokens, weight] : sample) {
    passed += weight;
    lengths.resize(static_cast<std::size_t>(std::llround(passed / sequences * count)), tokens);
  }
  lengths.back() = sample.back().tokens;
  return lengths;
}

}  // namespace stepcast
