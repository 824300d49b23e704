// The distribution of a data set's sequence lengths, after samples longer than seq_len have been
// truncated, dropped or split.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/numerics/random_draws.h"
#include "sim/plan/sequence_lengths.h"

namespace stepcast {

class LengthDistribution {
 public:
  /// Builds the distribution. Samples of more than `limit` tokens are truncated, dropped or split,
  /// as `lengths.too_long` specifies.
  LengthDistribution(const SequenceLengths& lengths, std::int64_t limit);

  /// Returns the average number of sequences per sample: less than 1 if some samples are dropped,
  /// and more than 1 if some are split. If it is 0, the functions below must not be called.
  double yield() const { return yield_; }
  /// Returns the fraction of samples that are longer than `limit`.
  double too_long_share() const { return too_long_share_; }
  double mean() const { return mean_; }
  /// Returns the token-weighted mean of the sequence lengths: mean + sd^2 / mean.
  double mean_by_token() const { return mean_by_token_; }

  /// Returns `count` lengths in random order. The sampling is stratified: each length comes from a
  /// different one of `count` intervals of equal probability.
  std::vector<std::int64_t> draw(std::size_t count, RandomDraws& random) const;

  /// Returns the length of the longest sequence in a data set of `sequences` sequences. If the user
  /// listed the lengths, this is their maximum. If they follow a log-normal distribution, the
  /// maximum is a random variable, and its median is returned.
  std::int64_t longest(double sequences) const;
  /// Estimates the tokens in the largest microbatch of a run, in which `sequences` sequences are
  /// shuffled into groups of `count` in each of `epochs` epochs. Returns the median over such runs.
  double largest_sum(std::int64_t count, double sequences, double epochs) const;

  struct Bin {
    double tokens = 0, probability = 0;
  };

 private:
  std::vector<Bin> bins_;  ///< the histogram of lengths, sorted by length
  bool is_listed_;
  double yield_ = 0, too_long_share_ = 0, mean_ = 0, mean_by_token_ = 0;
};

}  // namespace stepcast
