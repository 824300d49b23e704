// Turns the lengths of a weighted sample into a list in which every entry is equally likely.
#pragma once

#include <cstdint>
#include <vector>

namespace stepcast {

struct WeightedLength {
  std::int64_t tokens = 0;
  double weight = 1;  ///< the number of sequences that it represents
};

/// Returns the lengths as they are if their weights are equal. Otherwise it returns evenly spaced
/// quantiles that end with the maximum length. There are enough quantiles that the maximum adds at
/// most 1 % to the mean. `sample` must not be empty.
std::vector<std::int64_t> equally_likely_lengths(std::vector<WeightedLength> sample);

}  // namespace stepcast
