// Detects that a log ends in an error without a recovery.
#pragma once

#include <array>
#include <cmath>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "sim/base/messages/note.h"

namespace stepcast {

/// The codes of the warnings about how a run ends.
inline constexpr std::string_view kLogEndsInError = "log_ends_in_error",
                                  kLogEndsOutOfMemory = "log_ends_out_of_memory";

class LogEnding {
 public:
  /// Adds a line that may show an error or an interrupt. If it `has_metrics`, words that may name a
  /// metric or a logging level show nothing. `clock` is its time stamp in seconds, or NaN.
  void add(std::string_view text, std::int64_t line, bool has_metrics, double clock = NAN);
  /// Notes that `text` reports a new step. That alone is no recovery from an earlier error, since
  /// standard output may be flushed late, and other ranks may continue for a few steps.
  void add_step(std::string_view text, std::int64_t line, bool is_bar, double clock);
  /// Forgets the errors and interrupts before `line`, at which training finishes or starts again.
  void recover(std::int64_t line);
  /// Returns a warning if the run has failed.
  std::optional<Note> warning() const;

 private:
  enum Sign : std::uint8_t {
    kTraceback,  ///< Any interrupt excuses it, since the exception at its end counts separately.
    kExit,       ///< A process or its peer has gone. Only an earlier interrupt excuses that.
    kFault,      ///< No interrupt excuses it.
    kInterrupt,
    kOutOfMemory,
    kNoSign
  };
  /// The first and the last line with a sign since the latest recovery; 0: none.
  struct Lines {
    std::int64_t first = 0, last = 0;
  };
  struct PendingLine {
    std::string text;
    std::int64_t number = 0;
    bool has_metrics = false;
    double clock = NAN;
  };
  /// The reports of steps since the latest sign.
  struct Progress {
    double clock_of_sign = NAN;
    std::size_t bytes = 0;
    int later_reports = 0;  ///< the number of reports that were certainly written after the sign
  };

  Sign sign_in(std::string_view text, bool has_metrics) const;
  void examine_oldest_line();
  /// Returns the line of an error that no interrupt excuses, or 0.
  std::int64_t error_line() const;

  /// The latest lines. They are examined late, since the next step clears those with metrics.
  std::deque<PendingLine> pending_;
  std::array<Lines, kNoSign> lines_ = {};
  Progress progress_;
  double clock_of_step_ = NAN;
  bool has_trained_ = false, ignores_traceback_ = false, ignores_exception_ = false;
};

}  // namespace stepcast
