// Detects that a log ends in an error.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "sim/base/messages/note.h"

namespace stepcast {

/// The codes of the warnings about how a run ends.
inline constexpr std::string_view kLogEndsInError = "log_ends_in_error",
                                  kLogEndsOutOfMemory = "log_ends_out_of_memory";

class LogEnding {
 public:
  void add(std::string_view text, std::int64_t line);
  /// Forgets an error before `line`, at which training advances or starts again.
  void recover(std::int64_t line) {
    if (line > line_) cause_ = Cause::kNone;
  }
  /// Returns a warning if an error follows the last step.
  std::optional<Note> warning() const;

 private:
  /// A later enumerator explains an earlier one, as an interrupt explains its traceback.
  enum class Cause : std::uint8_t { kNone, kError, kInterrupt, kOutOfMemory };

  Cause cause_ = Cause::kNone;
  std::int64_t line_ = 0;
  bool ignores_traceback_ = false;
};

}  // namespace stepcast
