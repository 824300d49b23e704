#include "sim/plan/length_distribution.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include "sim/base/numerics/portable_math.h"

namespace stepcast {
namespace {

using LengthBins = std::vector<LengthDistribution::Bin>;

/// ln 2, used to find the median of the maximum of n samples: that median is the level that one
/// sample exceeds with the probability ln(2) / n.
constexpr double kLnOfTwo = 0.6931471805599453;

LengthBins listed_bins(std::vector<std::int64_t> lengths) {
  std::ranges::sort(lengths);
  LengthBins bins;
  for (auto first = lengths.begin(); first != lengths.end();) {
    const auto end = std::upper_bound(first, lengths.end(), *first);
    bins.push_back({static_cast<double>(*first),
                    static_cast<double>(end - first) / static_cast<double>(lengths.size())});
    first = end;
  }
  return bins;
}

/// Discretizes a log-normal distribution of lengths into bins whose relative width is at most 1 %.
/// One bin ends exactly at `limit`.
LengthBins log_normal_bins(double mean, double sd, double limit) {
  const double variance = natural_log(1 + sd * sd / (mean * mean)), sigma = std::sqrt(variance);
  if (sigma < 1e-6) return {{std::round(mean), 1}};
  const double mu = natural_log(mean) - variance / 2, width = std::min(0.01, sigma / 20);
  constexpr double kSigmas = 7;
  const double end = exponential(mu + kSigmas * sigma) + 1;
  LengthBins bins;
  double above = 1;
  for (double first = std::max(1.0, std::floor(exponential(mu - kSigmas * sigma))); first <= end;) {
    double last = first + 2 * std::floor(first * width / 2);
    if (first <= limit) last = std::min(last, limit);
    const double beyond = normal_below((mu - natural_log(last + 0.5)) / sigma);
    if (beyond < above) bins.push_back({std::round((first + last) / 2), above - beyond});
    above = std::min(above, beyond);
    first = last + 1;
  }
  return bins;
}

/// Returns the smallest length L in `bins` for which P(length > L) <= `tail`.
double length_with_tail(const LengthBins& bins, double tail) {
  std::size_t bin = bins.size() - 1;
  for (double above = bins[bin].probability; bin > 0 && above <= tail;)
    above += bins[--bin].probability;
  return bins[bin].tokens;
}

/// Returns the distribution of the sum of independent lengths from `a` and `b`, on a grid of 256
/// points. The probability of each sum is split between the two nearest grid points, which
/// preserves the mean.
LengthBins sum_of_lengths(const LengthBins& a, const LengthBins& b) {
  constexpr std::size_t kPoints = 256;
  const double least = a.front().tokens + b.front().tokens;
  const double step = (a.back().tokens + b.back().tokens - least) / (kPoints - 1);
  if (step == 0) return {{least, 1}};
  std::vector<double> grid(kPoints + 1);
  for (const auto& [x, p] : a)
    for (const auto& [y, q] : b) {
      const double position = (x + y - least) / step;
      const auto below = static_cast<std::size_t>(position);
      const double upper = position - static_cast<double>(below);
      grid[below] += p * q * (1 - upper);
      grid[below + 1] += p * q * upper;
    }
  // Drop the points with negligible probability, so that the next sum has a narrower range and thus
  // a finer grid.
  LengthBins sum;
  for (std::size_t point = 0; point < kPoints; ++point)
    if (grid[point] > 1e-20)
      sum.push_back({least + step * static_cast<double>(point), grid[point]});
  return sum;
}

}  // namespace

LengthDistribution::LengthDistribution(const SequenceLengths& lengths, std::int64_t limit)
    : is_listed_(!lengths.listed.empty()) {
  const auto most = static_cast<double>(limit);
  std::map<double, double> sequences;
  const auto images = static_cast<double>(lengths.image_tokens);
  for (const auto& [text, probability] :
       is_listed_ ? listed_bins(lengths.listed)
                  : log_normal_bins(lengths.mean, lengths.sd, most - images)) {
    const double tokens = text + images;
    if (tokens <= most || lengths.batching == Batching::kConcatenated) {
      sequences[tokens] += probability;
      continue;
    }
    too_long_share_ += probability;
    if (lengths.too_long == TooLong::kCut) sequences[most] += probability;
    if (lengths.too_long != TooLong::kSplit) continue;
    const double whole = std::floor(tokens / most), rest = tokens - whole * most;
    sequences[most] += whole * probability;
    if (rest > 0) sequences[rest] += probability;
  }
  double total = 0;
  for (const auto& [tokens, weight] : sequences) total += weight;
  // `yield_` is the mean number of sequences per sample. Set it to exactly 1 if no sample is
  // dropped or split, because the rounding error in `total` could otherwise add a step to a run.
  const bool keeps_count = lengths.too_long == TooLong::kCut || too_long_share_ < 1e-9;
  yield_ = keeps_count ? 1 : total;
  double squares = 0;
  for (const auto& [tokens, weight] : sequences) {
    bins_.push_back({tokens, weight / total});
    mean_ += tokens * weight / total;
    squares += tokens * tokens * weight / total;
  }
  if (!bins_.empty()) mean_by_token_ = squares / mean_;
}

std::vector<std::int64_t> LengthDistribution::draw(std::size_t count, RandomDraws& random) const {
  std::vector<std::int64_t> lengths(count);
  std::size_t bin = 0;
  double below = bins_.front().probability;
  for (std::size_t i = 0; i < count; ++i) {
    const double quantile = (static_cast<double>(i) + 0.5) / static_cast<double>(count);
    while (below < quantile && bin + 1 < bins_.size()) below += bins_[++bin].probability;
    lengths[i] = static_cast<std::int64_t>(bins_[bin].tokens);
    std::swap(lengths[i], lengths[random.next() % (i + 1)]);  // Fisher-Yates
  }
  return lengths;
}

std::int64_t LengthDistribution::longest(double sequences) const {
  return static_cast<std::int64_t>(
      is_listed_ ? bins_.back().tokens
                 : length_with_tail(bins_, kLnOfTwo / std::max(sequences, 2.0)));
}

double LengthDistribution::largest_sum(std::int64_t count, double sequences, double epochs) const {
  const auto most = static_cast<double>(longest(sequences));
  const auto others = static_cast<double>(count - 1);
  if (count == 1) return most;
  // Cap the lengths at the longest sequence of the data set. Every epoch reads the same samples, so
  // more epochs cannot produce a longer sequence.
  LengthBins one = bins_;
  for (Bin& bin : one) bin.tokens = std::min(bin.tokens, most);
  const LengthBins none = {{0, 1}};
  LengthBins sum = none, power = sum_of_lengths(one, none);
  for (std::int64_t left = count; left > 0; left /= 2) {
    if (left % 2 == 1) sum = sum_of_lengths(sum, power);
    if (left > 1) power = sum_of_lengths(power, power);
  }
  const double groups = std::max(sequences * epochs / static_cast<double>(count), 2.0);
  // One group of `count` sequences contains the longest sequence, so the result is at least that
  // length plus `count` - 1 mean lengths.
  return std::max(length_with_tail(sum, kLnOfTwo / groups), most + others * std::min(mean_, most));
}

}  // namespace stepcast
