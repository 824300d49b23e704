#include "kernels/runtime/live/text_source.h"

#include <utility>

#include "kernels/runtime/live/hashed.h"
#include "sim/base/error.h"

namespace stepcast {

TextTask::TextTask(std::string text, std::int64_t seq_len, std::uint64_t seed,
                   const std::string& file, bool is_held_out)
    : text_(std::move(text)), seed_(seed) {
  const auto size = static_cast<std::int64_t>(text_.size());
  const std::int64_t trained = is_held_out ? size - size / 10 : size;
  trained_ = {.first = 0, .count = trained - seq_len};
  held_out_ = {.first = trained, .count = size - trained - seq_len};
  if (!is_held_out) held_out_ = trained_;
  if (trained_.count > 0 && held_out_.count > 0) return;
  if (trained_.count > 0)
    throw Error(
        ErrorKind::kInput,
        {{.file = file,
          .message = "has " + std::to_string(size) +
                     " bytes, the last tenth of which are held out; training.seq_len = " +
                     std::to_string(seq_len) + " needs at least seq_len + 1 held-out bytes"}});
  throw Error(ErrorKind::kInput,
              {{.file = file,
                .message = "has " + std::to_string(text_.size()) + " bytes; training.seq_len = " +
                           std::to_string(seq_len) + " needs at least seq_len + 1 bytes"}});
}

std::int32_t TextTask::token(std::int64_t sequence, std::int64_t position) const {
  const double place = hashed_unit(seed_, static_cast<std::uint64_t>(sequence), 0);
  const Starts& starts = sequence < kHeldOut ? trained_ : held_out_;
  const std::int64_t start =
      starts.first + static_cast<std::int64_t>(place * static_cast<double>(starts.count));
  return static_cast<unsigned char>(text_[static_cast<std::size_t>(start + position)]);
}

}  // namespace stepcast
