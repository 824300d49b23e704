// A text as training data: bytes are the tokens.
#pragma once

#include <string>

#include "kernels/runtime/live/batch_source.h"

namespace stepcast {

/// Every sequence is a window of the text at a place that the seed and its number give.
class TextTask final : public BatchSource {
 public:
  /// Throws Error(kInput), naming `file`, for a text shorter than a sequence and its last label.
  /// Where something `is_held_out`, that is the last tenth, which has to be as long.
  TextTask(std::string text, std::int64_t seq_len, std::uint64_t seed, const std::string& file,
           bool is_held_out = false);
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;

 private:
  std::string text_;
  /// Places where a window may begin, from `first` on.
  struct Starts {
    std::int64_t first = 0, count = 0;
  };
  Starts trained_, held_out_;
  std::uint64_t seed_;
};

}  // namespace stepcast
