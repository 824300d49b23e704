#include "sim/plan/microbatches.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <mutex>
#include <numeric>
#include <string>
#include <utility>

#include "sim/base/quantity_text.h"
#include "sim/model/composition.h"
#include "sim/plan/objective.h"

namespace stepcast {
namespace {

/// Limits for the random sampling of microbatches. Up to kDrawnMicrobatches are drawn, or fewer to
/// stay within kDrawnSamples samples in total, but at least kLeastDrawnMicrobatches. One microbatch
/// may have at most kMaxSamplesOfMicrobatch samples.
constexpr std::int64_t kDrawnMicrobatches = 4096, kDrawnSamples = 1 << 17;
constexpr std::int64_t kLeastDrawnMicrobatches = 16, kMaxSamplesOfMicrobatch = 1 << 16;

/// Per-sequence statistics, averaged over the sequences of a microbatch.
struct SequenceMeans {
  double seq_len = 0;  ///< the sequence length, including padding
  double tokens = 0;   ///< the tokens of a sequence, excluding padding
  /// The sum of the squared lengths of the samples that are packed into a sequence.
  double squares = 0;

  void add(const SequenceMeans& other, double weight) {
    seq_len += other.seq_len * weight;
    tokens += other.tokens * weight;
    squares += other.squares * weight;
  }
};

struct DrawnMicrobatches {
  std::vector<SequenceMeans> each;
  SequenceMeans mean;
  double largest_seq_len = 0;  ///< the sequence length of the run's largest microbatch
};

}  // namespace

/// Cached length distributions and sampled microbatches. A search requests the same few entries for
/// thousands of plans.
struct LengthCache::Entries {
  std::mutex mutex;
  /// The length distributions, keyed by seq_len.
  std::map<std::int64_t, std::shared_ptr<const LengthDistribution>> distributions;
  /// The sampled microbatches, by seq_len and microbatch size.
  std::map<std::pair<std::int64_t, std::int64_t>, DrawnMicrobatches> microbatches;
};

LengthCache::LengthCache() : entries_(std::make_shared<Entries>()) {}

LengthCache& LengthCache::operator=(const LengthCache& other) {
  if (this != &other) entries_ = std::make_shared<Entries>();
  return *this;
}

namespace {

SequenceMeans sequence_of(std::int64_t length) {
  const auto tokens = static_cast<double>(length);
  return {.seq_len = tokens, .tokens = tokens, .squares = tokens * tokens};
}

/// Packs samples into sequences of `seq_len` tokens, and returns the sequences in random order.
/// Like TRL, it applies best-fit-decreasing bin packing to groups of 1,000 samples. If samples are
/// short, it uses larger groups, so that the last, partly filled sequence of each group does not
/// distort the result.
std::vector<SequenceMeans> packed_sequences(const LengthDistribution& distribution,
                                            std::int64_t seq_len, RandomDraws& random) {
  const double of_sequence = static_cast<double>(seq_len) / distribution.mean();
  const auto at_once = static_cast<std::int64_t>(
      std::max(1000.0, std::min(200 * of_sequence, 16.0 * kMaxSamplesOfMicrobatch)));
  const auto wanted =
      std::min(static_cast<std::int64_t>(of_sequence * kDrawnMicrobatches), kDrawnSamples / 4);
  const std::int64_t count = (wanted + at_once - 1) / at_once * at_once;
  std::vector<std::int64_t> lengths = distribution.draw(static_cast<std::size_t>(count), random);
  std::vector<SequenceMeans> sequences;
  for (std::int64_t first = 0; first < count; first += at_once) {
    std::sort(lengths.begin() + first, lengths.begin() + first + at_once, std::greater<>());
    std::multimap<std::int64_t, std::size_t> by_space;
    for (std::int64_t i = first; i < first + at_once; ++i) {
      const std::int64_t length = lengths[static_cast<std::size_t>(i)];
      auto best = by_space.lower_bound(length);
      if (best == by_space.end()) {
        best = by_space.emplace(seq_len, sequences.size());
        sequences.emplace_back();
      }
      const auto [space, sequence] = *best;
      by_space.erase(best);
      by_space.emplace(space - length, sequence);
      sequences[sequence].add(sequence_of(length), 1);
    }
  }
  for (std::size_t i = 1; i < sequences.size(); ++i)
    std::swap(sequences[i], sequences[random.next() % (i + 1)]);
  return sequences;
}

/// Forms microbatches of `batch` sequences as the data collator does.
DrawnMicrobatches draw_microbatches(const SequenceLengths& lengths,
                                    const LengthDistribution& distribution, std::int64_t seq_len,
                                    std::int64_t batch, double sequences_of_run) {
  RandomDraws random(static_cast<std::uint64_t>(lengths.seed));
  auto count = static_cast<std::size_t>(
      std::clamp(kDrawnSamples / batch, kLeastDrawnMicrobatches, kDrawnMicrobatches));
  const auto size = static_cast<std::size_t>(batch);
  std::vector<SequenceMeans> sequences;
  if (lengths.batching == Batching::kPacked) {
    sequences = packed_sequences(distribution, seq_len, random);
    count = std::min(count, sequences.size());
  } else if (lengths.batching == Batching::kConcatenated) {
    sequences = {sequence_of(seq_len)};
    count = 1;
  } else {
    for (const std::int64_t length : distribution.draw(count * size, random))
      sequences.push_back(sequence_of(length));
  }
  DrawnMicrobatches drawn{.each = std::vector<SequenceMeans>(count),
                          .mean = {},
                          .largest_seq_len = static_cast<double>(seq_len)};
  std::size_t next = 0;
  for (SequenceMeans& microbatch : drawn.each) {
    double longest = 0;
    for (std::size_t i = 0; i < size; ++i) {
      const SequenceMeans& sequence = sequences[next++ % sequences.size()];
      microbatch.add(sequence, 1 / static_cast<double>(batch));
      longest = std::max(longest, sequence.seq_len);
    }
    if (lengths.batching == Batching::kPadded) microbatch.seq_len = longest;
    if (!lengths.varies_tokens()) microbatch.seq_len = static_cast<double>(seq_len);
    drawn.mean.add(microbatch, 1 / static_cast<double>(count));
  }
  if (lengths.batching == Batching::kPadded)
    drawn.largest_seq_len = static_cast<double>(distribution.longest(sequences_of_run));
  if (lengths.batching == Batching::kPaddingFree)
    drawn.largest_seq_len = distribution.largest_sum(batch, sequences_of_run, lengths.epochs) /
                            static_cast<double>(batch);
  return drawn;
}

const DrawnMicrobatches& drawn_microbatches(const Training& training,
                                            std::int64_t micro_batch_size) {
  const SequenceLengths& lengths = *training.lengths;
  const std::shared_ptr<const LengthDistribution> distribution = length_distribution(training);
  const std::int64_t of_sample = sequences_per_sample(training);
  const std::pair key(training.seq_len, micro_batch_size * of_sample);
  LengthCache::Entries& cache = lengths.cache.entries();
  const std::scoped_lock lock(cache.mutex);
  if (!cache.microbatches.contains(key))
    cache.microbatches[key] =
        draw_microbatches(lengths, *distribution, key.first, key.second,
                          lengths.samples * static_cast<double>(of_sample) * distribution->yield());
  return cache.microbatches[key];
}

/// Rounds `seq_len` up so that context and sequence parallelism in `plan` can split it evenly. The
/// result is at most training.seq_len.
std::int64_t padded_for(const Plan& plan, const Training& training, double seq_len) {
  std::int64_t multiple = plan.cp * (plan.sequence_parallel ? plan.tp : 1);
  if (plan.tp_overlap >= TensorOverlap::kPipelined) multiple *= 4;
  if (plan.cp > 1) multiple = std::lcm(multiple, 2 * plan.cp);
  const std::int64_t tokens = std::max<std::int64_t>(1, std::llround(seq_len));
  return std::min((tokens + multiple - 1) / multiple * multiple, training.seq_len);
}

MicrobatchShape shape_with(const Training& training, std::int64_t seq_len, double squares) {
  if (!training.lengths->masks_documents()) return {.seq_len = seq_len};
  return {
      .seq_len = seq_len,
      .document = std::max<std::int64_t>(1, std::llround(squares / static_cast<double>(seq_len)))};
}

/// Replaces `training.lengths` with a copy that the caller may modify, and returns the copy. It
/// shares the original's cache of sampled microbatches, so the caller must not change settings that
/// affect the sampling.
SequenceLengths& own_lengths(Training& training) {
  const auto copy = std::make_shared<SequenceLengths>(*training.lengths);
  copy->cache.share(training.lengths->cache);
  training.lengths = copy;
  return *copy;
}

/// Estimates the FLOPs of a sequence. The estimate is used to sort microbatches by cost, and to
/// interpolate between the representative microbatches that are simulated.
class SequenceWork {
 public:
  SequenceWork(const Model& model, const Training& training)
      : masks_documents_(training.lengths->masks_documents()) {
    const auto flops = [&](std::int64_t seq_len) {
      return forward_flops_per_sequence(model, seq_len, AttentionFlops::kCausal).value();
    };
    // Exclude the FLOPs of a vision tower, which do not depend on the sequence length.
    // Extrapolating to a length of 0 isolates them.
    const double fixed = embeds_images(model) ? 2 * flops(1) - flops(2) : 0;
    const auto tokens = static_cast<double>(training.seq_len);
    per_token_ = flops(1) - fixed;
    per_square_ = std::max(0.0, (flops(training.seq_len) - fixed) / tokens - per_token_) / tokens;
  }

  double operator()(const SequenceMeans& means) const {
    return per_token_ * means.seq_len +
           per_square_ * (masks_documents_ ? means.squares : means.seq_len * means.seq_len);
  }

 private:
  bool masks_documents_;
  double per_token_ = 0, per_square_ = 0;
};

/// Picks representative microbatches at a few quantiles of `sorted`, which is ordered by FLOPs. A
/// quantile is skipped if its microbatch has FLOPs within 15 % of another chosen one. The quantiles
/// are closer together at the upper end. Long microbatches matter most, because all replicas wait
/// for the longest one.
std::vector<SequenceMeans> representatives(const std::vector<SequenceMeans>& sorted,
                                           const SequenceWork& work) {
  constexpr double kLeastRatio = 1.15;
  std::vector<SequenceMeans> chosen = {sorted.front()};
  for (const double quantile : {0.1, 0.3, 0.5, 0.7, 0.9, 0.98}) {
    // Microbatches with equal FLOPs can differ in shape, so a single one may be atypical. Average
    // all microbatches between quantile - 0.01 and quantile + 0.01.
    const auto middle = static_cast<std::size_t>(quantile * static_cast<double>(sorted.size()));
    const std::size_t reach = sorted.size() / 100;
    SequenceMeans mean;
    for (std::size_t i = middle - reach; i <= middle + reach; ++i)
      mean.add(sorted[i], 1 / static_cast<double>(2 * reach + 1));
    if (work(mean) > kLeastRatio * work(chosen.back()) &&
        work(mean) * kLeastRatio < work(sorted.back()))
      chosen.push_back(mean);
  }
  if (work(sorted.back()) > work(chosen.back()) * (1 + 1e-9)) chosen.push_back(sorted.back());
  return chosen;
}

/// Returns the average of the microbatches in `sorted` that have at most the mean work, and that of
/// the others, if there are any.
std::vector<SequenceMeans> means_of_both_sides(const std::vector<SequenceMeans>& sorted,
                                               const SequenceWork& work) {
  double mean = 0;
  for (const SequenceMeans& microbatch : sorted)
    mean += work(microbatch) / static_cast<double>(sorted.size());
  const auto middle = std::ranges::upper_bound(sorted, mean, {}, work);
  std::vector<SequenceMeans> chosen;
  for (const std::span side :
       {std::span(sorted.begin(), middle), std::span(middle, sorted.end())}) {
    if (side.empty()) continue;
    SequenceMeans& average = chosen.emplace_back();
    for (const SequenceMeans& microbatch : side)
      average.add(microbatch, 1 / static_cast<double>(side.size()));
  }
  return chosen;
}

}  // namespace

bool has_lengths(const Training& training) {
  return training.lengths && training.lengths->is_used();
}

bool microbatches_differ(const Training& training) {
  return has_lengths(training) && !training.lengths->shape &&
         (training.lengths->varies_tokens() || training.lengths->masks_documents());
}

std::shared_ptr<const LengthDistribution> length_distribution(const Training& training) {
  LengthCache::Entries& cache = training.lengths->cache.entries();
  const std::scoped_lock lock(cache.mutex);
  std::shared_ptr<const LengthDistribution>& known = cache.distributions[training.seq_len];
  if (!known) known = std::make_shared<LengthDistribution>(*training.lengths, training.seq_len);
  return known;
}

std::vector<Problem> check_lengths(const Plan& plan, const Training& training) {
  if (!has_lengths(training) || training.lengths->shape) return {};
  const std::shared_ptr<const LengthDistribution> distribution = length_distribution(training);
  const std::string seq_len = "seq_len = " + std::to_string(training.seq_len);
  if (distribution->yield() < 1e-4)
    return {{.path = "training.too_long",
             .message = "= \"drop\" leaves no samples, since they are longer than " + seq_len +
                        "; raise seq_len, or use \"cut\""}};
  double samples = static_cast<double>(plan.micro_batch_size);
  if (training.lengths->batching == Batching::kPacked)
    samples *= static_cast<double>(training.seq_len) / distribution->mean();
  if (samples <= kMaxSamplesOfMicrobatch) return {};
  return {{.path = "training.lengths",
           .message = ": a microbatch holds " + with_thousands(samples) +
                      " samples (micro_batch_size = " + std::to_string(plan.micro_batch_size) +
                      ", " + seq_len + "), and at most " + with_thousands(kMaxSamplesOfMicrobatch) +
                      " are supported; use a smaller microbatch",
           .unsupported = true}};
}

SequenceContent sequence_content(const Training& training) {
  const auto seq_len = static_cast<double>(training.seq_len);
  // Fall back to full-length sequences if no sample lengths are given. Do the same if every sample
  // is dropped; the result does not matter then, because check_lengths() rejects the scenario.
  if (!has_lengths(training) || length_distribution(training)->yield() == 0)
    return {.tokens = seq_len, .attended = seq_len};
  const std::shared_ptr<const LengthDistribution> distribution = length_distribution(training);
  SequenceContent content{.tokens = distribution->mean(),
                          .attended = distribution->mean_by_token()};
  if (training.lengths->batching == Batching::kPacked)
    content.tokens = drawn_microbatches(training, 1).mean.tokens;
  if (training.lengths->batching == Batching::kConcatenated)
    content.tokens = content.attended = seq_len;
  content.samples = content.tokens / distribution->mean() / distribution->yield();
  return content;
}

MicrobatchShape lowered_shape(const Plan& plan, const Training& training) {
  if (!microbatches_differ(training))
    return training.lengths && training.lengths->shape ? *training.lengths->shape
                                                       : MicrobatchShape{training.seq_len};
  const DrawnMicrobatches& drawn = drawn_microbatches(training, plan.micro_batch_size);
  const SequenceMeans& mean = drawn.mean;
  if (training.lengths->lowers_lower_bound) {
    // For a lower bound on the step time, use a sequence length somewhat below the mean. Kernels
    // work in whole tiles, so their time is a step function of the length, and the time at the mean
    // length may exceed the mean time.
    constexpr double kShare = 0.9;
    // Round the length down to a multiple of 8, because an unaligned GEMM can be slower than a
    // larger, aligned one.
    constexpr double kAlignment = 8;
    const double seq_len =
        training.lengths->varies_tokens()
            ? std::max(std::floor(mean.seq_len * kShare / kAlignment) * kAlignment, 1.0)
            : mean.seq_len;
    return shape_with(training, padded_for(plan, training, seq_len),
                      mean.squares * kShare * kShare);
  }
  // Use the largest microbatch, because it determines the peak memory. The lengths of the documents
  // within it do not affect memory, so assume the average document length.
  const std::int64_t seq_len = padded_for(plan, training, drawn.largest_seq_len);
  return shape_with(training, seq_len, mean.squares / mean.seq_len * static_cast<double>(seq_len));
}

Training with_shape(Training training, const MicrobatchShape& shape) {
  own_lengths(training).shape = shape;
  return training;
}

Training with_lower_bound_shapes(Training training) {
  own_lengths(training).lowers_lower_bound = true;
  return training;
}

MicrobatchMix microbatch_mix(const Model& model, const Plan& plan, const Training& training,
                             MixDetail detail) {
  const SequenceWork work(model, training);
  std::vector<SequenceMeans> sorted = drawn_microbatches(training, plan.micro_batch_size).each;
  const auto count = static_cast<double>(sorted.size());
  MicrobatchMix mix;
  for (SequenceMeans& microbatch : sorted) {
    microbatch.seq_len = static_cast<double>(padded_for(plan, training, microbatch.seq_len));
    mix.mean_seq_len += microbatch.seq_len;
  }
  mix.mean_seq_len /= count;
  std::ranges::stable_sort(sorted, {}, work);
  std::vector<double> works;
  std::vector<SequenceMeans> shapes = representatives(sorted, work);
  const bool extrapolates = detail == MixDetail::kCoarse && shapes.size() > 2;
  if (extrapolates) shapes = means_of_both_sides(sorted, work);
  for (SequenceMeans& chosen : shapes) {
    const std::int64_t seq_len = padded_for(plan, training, chosen.seq_len);
    chosen.seq_len = static_cast<double>(seq_len);
    if (!works.empty() && work(chosen) <= works.back()) continue;
    mix.shapes.push_back(shape_with(training, seq_len, chosen.squares));
    works.push_back(work(chosen));
  }
  mix.shares.resize(works.size());
  std::size_t below = 0;
  for (const SequenceMeans& microbatch : sorted) {
    const double own = work(microbatch);
    while (!extrapolates && below + 1 < works.size() && works[below + 1] <= own) ++below;
    const double upper =
        below + 1 < works.size() ? (own - works[below]) / (works[below + 1] - works[below]) : 0;
    mix.drawn.push_back({.below = below, .upper = upper});
    mix.shares[below] += (1 - upper) / count;
    if (upper != 0) mix.shares[below + 1] += upper / count;
  }
  return mix;
}

}  // namespace stepcast
