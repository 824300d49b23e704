// The distribution of the lengths of a data set's sequences, after seq_len has been applied.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/numerics/random_draws.h"
#include "sim/plan/sequence_lengths.h"

namespace stepcast {

class LengthDistribution {
 public:
  /// Applies `lengths.too_long` to samples of more than `limit` tokens.
  LengthDistribution(const SequenceLengths& lengths, std::int64_t limit);

  /// Returns the sequences that a sample yields on average: less than 1 if some samples are
  /// dropped, more if some are split. If it is 0, the functions below must not be called.
  double yield() const { return yield_; }
  /// Returns the share of the samples that exceed the limit.
  double too_long_share() const { return too_long_share_; }
  double mean() const { return mean_; }
  /// Returns the token-weighted mean of the sequence lengths: mean + sd^2 / mean.
  double mean_by_token() const { return mean_by_token_; }

  /// Returns `count` lengths in random order. The sampling is stratified: each length comes from a
  /// different one of `count` intervals of equal probability.
  std::vector<std::int64_t> draw(std::size_t count, RandomDraws& random) const;

  /// Returns the longest length in a data set of `sequences` sequences. For listed lengths, this is
  /// their maximum. For a log-normal distribution, it is the median of the maximum over data sets
  /// of that size.
  std::int64_t longest(double sequences) const;
  /// Estimates the tokens in the largest microbatch of a run, in which `sequences` sequences are
  /// shuffled into groups of `count` in each of `epochs` epochs. Returns the median over such runs.
  double largest_sum(std::int64_t count, double sequences, double epochs) const;

  struct Bin {
    double tokens = 0, probability = 0;
  };

 private:
  std::vector<Bin> bins_;  ///< in ascending order of their integer lengths
  bool is_listed_;
  double yield_ = 0, too_long_share_ = 0, mean_ = 0, mean_by_token_ = 0;
};

}  // namespace stepcast
