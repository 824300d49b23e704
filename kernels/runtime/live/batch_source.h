// Sources of token IDs for live training.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace stepcast {

/// The first sequence number that is reserved for evaluation. Sequences are numbered over the
/// entire training run: sequence s of step n has number n * global_batch_size + s, regardless of
/// the rank that processes it.
inline constexpr std::int64_t kHeldOut = std::int64_t{1} << 40;

class BatchSource {
 public:
  virtual ~BatchSource() = default;
  /// Returns the token ID at `position` (0 .. seq_len) of a sequence. A token's label is the next
  /// token.
  virtual std::int32_t token(std::int64_t sequence, std::int64_t position) const = 0;
};

/// A synthetic data set of arithmetic progressions, whose start and stride depend on the sequence
/// number. A fifth of the tokens are off by one, so a model can learn the task, but not perfectly.
class CountingTask final : public BatchSource {
 public:
  CountingTask(std::int64_t words, std::uint64_t seed) : words_(words), seed_(seed) {}
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;

 private:
  std::int64_t words_;
  std::uint64_t seed_;
};

/// Makes DPO's pairs from sequences of `seq_len` tokens. The first half of an even-numbered
/// sequence is the prompt, and the rest is the chosen answer. The next sequence has the same
/// prompt, and the reversed answer as the rejected one. Keeps a reference to `texts`.
class PreferencePairs final : public BatchSource {
 public:
  PreferencePairs(const BatchSource& texts, std::int64_t seq_len)
      : texts_(texts), seq_len_(seq_len) {}
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;

 private:
  const BatchSource& texts_;
  std::int64_t seq_len_;
};

/// Splits a packed sequence of `tokens` into documents, and appends each token's position in its
/// document to `positions`. The number of the `sequence` decides which `lengths` are drawn. The
/// last document is cut to fit, so there is no padding.
void append_positions(std::span<const std::int64_t> lengths, std::int64_t sequence,
                      std::int64_t tokens, std::vector<std::int32_t>& positions);

}  // namespace stepcast
