// Detects that a log shows a failed run: an error without a recovery, or a loss that is not
// finite.
#pragma once

#include <array>
#include <cmath>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "sim/apps/interop/timings/record_series.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// The codes of the warnings about how a run ends.
inline constexpr std::string_view kLogEndsInError = "log_ends_in_error",
                                  kLogEndsOutOfMemory = "log_ends_out_of_memory",
                                  kLossNotFinite = "loss_not_finite";
/// The code of the warning about a run that may have diverged, or may only log placeholders.
inline constexpr std::string_view kLossMissing = "loss_missing";

/// Returns whether `value` spells a NaN or an infinity.
bool is_nonfinite_number(std::string_view value);

class LogEnding {
 public:
  /// Adds a line that may show an error or an interrupt. If it `has_metrics`, words that may name a
  /// metric or a logging level show nothing. `clock` is its time stamp in seconds, or NaN.
  void add(std::string_view text, std::int64_t line, bool has_metrics, double clock = NAN);
  /// Looks in any line for a NaN or an infinity that is a loss, or may be one.
  void check_losses(std::string_view text, std::int64_t line);
  /// Looks for a loss that is null, or a perplexity that is not finite. Both are also placeholders,
  /// so they count only if no finite loss returns, and even then prove no failure.
  void check_missing_loss(const LogRecord& record, const RecordPlace& place);
  /// Checks a cell of a table, or a scalar of a binary file, whose `line` is 0. A loss with a
  /// Chinese name only raises a doubt.
  void check_value(std::string_view name, std::string_view value, std::int64_t line);
  /// Notes that `text` reports a new step. That alone is no recovery from an earlier error, since
  /// standard output may be flushed late, and other ranks may continue for a few steps.
  void add_step(std::string_view text, std::int64_t line, bool is_bar, double clock);
  /// Forgets the errors and interrupts before `line`, at which training finishes or starts again.
  void recover(std::int64_t line);
  /// Returns a warning if the run has failed, or may have.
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
  /// How much a report says of an evaluation, in ascending order.
  enum Evaluation : std::uint8_t { kNoMention, kMention, kResult };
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
  /// The steps that have reported a null or NaN since the latest finite loss.
  struct LossGap {
    std::pair<double, double> last_step = {};  ///< an epoch and a count
    std::int64_t first_line = 0, steps = 0, longest_earlier = 0;
    /// The highest rank of the missing losses, or that of the finite one while there are none.
    LossRank rank = LossRank::kNone;
    bool follows_loss = false;  ///< A finite loss precedes the gap.
    /// With fixed keys such as "eval_loss", every step mentions an evaluation, or repeats its
    /// result. The latest report with a finite loss, or of this gap, shows whether that is so.
    Evaluation evaluation_in_steps = kResult;
  };

  Sign sign_in(std::string_view text, bool has_metrics) const;
  void examine_oldest_line();
  /// Returns the line of an error that no interrupt excuses, or 0.
  std::int64_t error_line() const;

  /// The latest lines. They are examined late, since the next step clears those with metrics.
  std::deque<PendingLine> pending_;
  std::array<Lines, kNoSign> lines_ = {};
  Progress progress_;
  LossGap gap_;
  double clock_of_step_ = NAN;
  std::optional<std::int64_t> nonfinite_line_;
  /// The first line with a NaN or an infinity that may belong to a loss or to another name.
  std::optional<std::int64_t> doubtful_line_;
  bool has_trained_ = false, ignores_traceback_ = false, ignores_exception_ = false;
};

}  // namespace stepcast
