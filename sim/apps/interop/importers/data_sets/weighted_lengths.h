// Converts a weighted sample of sequence lengths into an unweighted list with the same
// distribution.
#pragma once

#include <cstdint>
#include <vector>

namespace stepcast {

struct WeightedLength {
  std::int64_t tokens = 0;
  double weight = 1;  ///< the number of sequences in the dataset that this entry represents
};

/// Returns an unweighted list of sequence lengths that approximates the distribution of `sample`,
/// which must not be empty. If all weights are equal, the lengths are returned unchanged. Otherwise
/// the result is evenly spaced quantiles, with the maximum length as the last entry. There are
/// enough quantiles that this entry adds at most 1 % to the mean.
std::vector<std::int64_t> equally_likely_lengths(std::vector<WeightedLength> sample);

}  // namespace stepcast
