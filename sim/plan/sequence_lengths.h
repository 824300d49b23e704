// Training samples of unequal length, and how they are put into microbatches.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace stepcast {

/// How samples of unequal length form a microbatch. Batch sizes count samples, except with kPacked
/// and kConcatenated, where they count sequences of seq_len tokens.
enum class Batching : std::uint8_t {
  kPadded,        ///< Samples are padded to the longest sample of their microbatch.
  kPaddedToMax,   ///< Samples are padded to seq_len.
  kPaddingFree,   ///< A microbatch's samples are concatenated, with a document mask.
  kPacked,        ///< Whole samples are packed into sequences of seq_len, with a document mask.
  kConcatenated,  ///< Samples are concatenated and cut every seq_len tokens; no document mask.
};

/// Whether a sample of more than seq_len tokens is truncated, dropped or split into several
/// sequences.
enum class TooLong : std::uint8_t { kCut, kDrop, kSplit };

/// The shape of a microbatch in the simulation: micro_batch_size sequences of equal length. A
/// padding-free microbatch is represented by sequences of its samples' mean length, so that the
/// amount of computation stays the same.
struct MicrobatchShape {
  std::int64_t seq_len = 0;
  std::int64_t document = 0;  ///< the document length under a document mask, or 0 without a mask

  bool operator==(const MicrobatchShape&) const = default;
};

/// Caches the length distributions and sampled microbatches that microbatches.cpp computes. Copying
/// a LengthCache gives an empty cache, because changes to the copied SequenceLengths would make the
/// entries stale. Call share() to keep the entries.
class LengthCache {
 public:
  struct Entries;

  LengthCache();
  LengthCache(const LengthCache& /*other*/) : LengthCache() {}
  LengthCache& operator=(const LengthCache& other);

  Entries& entries() const { return *entries_; }
  void share(const LengthCache& other) { entries_ = other.entries_; }

 private:
  std::shared_ptr<Entries> entries_;
};

struct SequenceLengths {
  /// The mean and standard deviation of a log-normal distribution, in tokens.
  double mean = 0, sd = 0;
  /// The actual sample lengths of the data set. If not empty, they are used instead of `mean` and
  /// `sd`.
  std::vector<std::int64_t> listed = {};
  std::int64_t seed = 0;
  Batching batching = Batching::kPadded;
  TooLong too_long = TooLong::kCut;
  bool attention_skips_padding = false;
  /// The number of samples in the data set and the number of epochs, copied from run.samples and
  /// run.epochs when the scenario is loaded. They are used to estimate the longest microbatch of
  /// the run.
  double samples = 100'000, epochs = 1;
  /// The tokens that a sample's images add to the length of its text. The scenario's reader sets
  /// this from training.images.
  std::int64_t image_tokens = 0;

  /// By default, programs are generated for the largest microbatch of the run. If `shape` is set,
  /// they use that shape instead. If `lowers_lower_bound` is set, they use a microbatch slightly
  /// smaller than the mean, which gives a lower bound on the step time. See with_shape() and
  /// with_lower_bound_shapes() in microbatches.h.
  std::optional<MicrobatchShape> shape = {};
  bool lowers_lower_bound = false;
  LengthCache cache = {};

  bool is_used() const { return mean > 0 || !listed.empty(); }
  bool pads() const { return batching == Batching::kPadded || batching == Batching::kPaddedToMax; }
  /// Returns whether attention uses a document mask, so that a token attends only within its own
  /// sample.
  bool masks_documents() const {
    return pads() ? attention_skips_padding : batching != Batching::kConcatenated;
  }
  /// Returns whether microbatches differ in their number of tokens, padding included.
  bool varies_tokens() const {
    return batching == Batching::kPadded || batching == Batching::kPaddingFree;
  }
};

}  // namespace stepcast
