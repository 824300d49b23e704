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

/// Builds synthetic DPO preference pairs from `texts`, whose sequences have `seq_len` tokens. In an
/// even-numbered sequence, the first half is the prompt and the rest is the chosen response. The
/// next sequence has the same prompt, followed by the rejected response, which is the chosen
/// response in reverse order. `texts` must outlive this object.
class PreferencePairs final : public BatchSource {
 public:
  PreferencePairs(const BatchSource& texts, std::int64_t seq_len)
      : texts_(texts), seq_len_(seq_len) {}
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;

 private:
  const BatchSource& texts_;
  std::int64_t seq_len_;
};

/// Splits a packed sequence of `tokens` tokens into documents, and appends each token's position
/// within its document to `positions`. Document lengths are sampled from `lengths`, with the
/// sequence number `sequence` as the seed. The last document is truncated to fit, so there is no
/// padding.
void append_positions(std::span<const std::int64_t> lengths, std::int64_t sequence,
                      std::int64_t tokens, std::vector<std::int32_t>& positions);

}  // namespace stepcast
