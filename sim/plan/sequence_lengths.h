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
  kPadded,        ///< Samples are padded to the longest of their microbatch.
  kPaddedToMax,   ///< Samples are padded to seq_len.
  kPaddingFree,   ///< The samples of a microbatch are joined, and attention stops at their ends.
  kPacked,        ///< Whole samples fill sequences of seq_len, and attention stops at their ends.
  kConcatenated,  ///< Samples are joined and split every seq_len; attention crosses their ends.
};

/// What happens to a sample of more than seq_len tokens.
enum class TooLong : std::uint8_t { kCut, kDrop, kSplit };

/// The shape of a microbatch in the simulation: micro_batch_size sequences of equal length. A
/// padding-free microbatch is represented by sequences of its samples' mean length, which take the
/// same work.
struct MicrobatchShape {
  std::int64_t seq_len = 0;
  std::int64_t document = 0;  ///< the length of a document under a document mask; 0: no such mask

  bool operator==(const MicrobatchShape&) const = default;
};

/// Caches the length distributions and sampled microbatches that microbatches.cpp computes. A copy
/// starts empty, because the settings that were copied with it may then be modified.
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
  std::vector<std::int64_t> listed = {};  ///< lengths of the data set, instead of a distribution
  std::int64_t seed = 0;
  Batching batching = Batching::kPadded;
  TooLong too_long = TooLong::kCut;
  bool attention_skips_padding = false;
  /// The size of the run, which decides how long its longest microbatch is. The reader of a
  /// scenario copies run.samples and run.epochs.
  double samples = 100'000, epochs = 1;
  /// The tokens that a sample's images add to the length of its text. The scenario's reader sets
  /// this from training.images.
  std::int64_t image_tokens = 0;

  /// Programs are lowered for the largest microbatch of the run, unless one of these two is set
  /// (see with_shape() and with_lower_bound_shapes() in microbatches.h).
  std::optional<MicrobatchShape> shape = {};
  bool lowers_lower_bound = false;
  LengthCache cache = {};

  bool is_used() const { return mean > 0 || !listed.empty(); }
  bool pads() const { return batching == Batching::kPadded || batching == Batching::kPaddedToMax; }
  /// Returns whether attention stops at the ends of samples.
  bool masks_documents() const {
    return pads() ? attention_skips_padding : batching != Batching::kConcatenated;
  }
  /// Returns whether microbatches differ in their number of tokens, padding included.
  bool varies_tokens() const {
    return batching == Batching::kPadded || batching == Batching::kPaddingFree;
  }
};

}  // namespace stepcast
