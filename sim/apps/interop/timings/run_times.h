// The step times of a real run, independent of the program that logged them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/quantity.h"

namespace stepcast {

/// The steps between two consecutive reports of a log, or between several that were merged.
struct StepInterval {
  /// Only intervals of the kind kTraining count toward the step time of the run.
  enum class Kind : std::uint8_t { kTraining, kWarmUp, kEvaluation, kCheckpoint, kRestart };

  std::int64_t last_step = 0;  ///< the step counter at the end; a restart may move it back
  double steps = 1;            ///< the number of optimizer steps
  Seconds step_time{0};        ///< their mean time, from the field that was read
  /// The time that the log's clock shows beyond `steps * step_time`, such as a checkpoint that the
  /// program's timer omits. It is 0 if the log has no clock.
  Seconds untimed{0};
  Kind kind = Kind::kTraining;

  bool operator==(const StepInterval&) const = default;
};

/// A second way to understand a measurement. A check must give the same result for both.
struct OtherReading {
  std::string doubt = {};  ///< the warning that describes both readings
  /// The values of --measured-as that select the first reading and this one; empty if none does.
  std::string first_option = {}, option = {};
  Seconds step_time{0};  ///< 0 if only the memory differs
  std::vector<StepInterval> intervals = {};
  Bytes peak_memory{0};  ///< 0 if only the time differs
};

/// A cause that a log itself states. The views refer to the cells of known_messages.tsv.
struct StatedCause {
  enum class Kind : std::uint8_t { kSlowSteps, kFailureInStep, kFailureOutsideStep };

  Kind kind = Kind::kSlowSteps;
  std::string_view code, needs;
  std::string text;
  std::string_view fix;
  std::string quote;  ///< only words that the table has too
  std::int64_t line = 0;
  std::string file = {};

  bool is_failure() const { return kind != Kind::kSlowSteps; }
  std::string place() const { return file + ":" + std::to_string(line) + ": \"" + quote + '"'; }
};

/// The figures of PyTorch's out-of-memory message, in bytes.
struct FailedAllocation {
  double capacity = 0, foreign = 0, tensors = 0;  ///< `foreign` is outside the run's allocator.
  double available = 0;                           ///< what other processes have left of `capacity`
  bool is_fragmented = false;  ///< whether much memory was cached, but in pieces too small to use
  std::int64_t line = 0;
};

struct RunTimes {
  /// The intervals in the order of the log. Their number is bounded: in a long log, neighbors are
  /// merged so that the total time is preserved. Empty for a single figure.
  std::vector<StepInterval> intervals = {};
  /// How the input was understood, such as `"ms/step" as milliseconds per step`.
  std::string reading = {};
  std::string example = {};       ///< the fields that were read from one line, or empty
  std::int64_t example_line = 0;  ///< its 1-based number
  std::int64_t total_steps = 0;   ///< the planned length of the run; 0: not logged
  /// How the log falls short of its total, as in "stops at step 200 of 500", or empty.
  std::string early_end = {};
  bool shows_end = false;   ///< The log reaches a total that it states.
  bool is_partial = false;  ///< The user has said that the log need not reach its total.
  /// Whether the timed lines have no step counter, and the user has not said how to read them.
  bool lacks_counter = false;
  std::vector<OtherReading> other_readings = {};
  /// The date of the last report, in seconds since 1970 in the log's own time zone.
  std::optional<double> last_date = {};
  /// The mean time per step that the program says it waited for data, if it logs that.
  std::optional<Seconds> data_wait = {};
  /// The samples and tokens per optimizer step of the whole job, as the log's counters or its rate
  /// and its time imply them; 0: unknown.
  double samples_per_step = 0, tokens_per_step = 0;
  /// What was counted, if the times were computed from a throughput and the scenario's batch. A
  /// wrong number of these per step then hardly changes the verdict. FLOPs count as tokens.
  enum class Throughput : std::uint8_t { kNone, kTokens, kSamples } throughput = Throughput::kNone;
  bool is_logged = false;            ///< The figures come from a log, and were not typed.
  std::string failure = {};          ///< how the log shows that the run has failed, or empty
  bool is_failure_in_doubt = false;  ///< A healthy run may show the same sign.
  std::vector<StatedCause> stated_causes = {};
  std::optional<FailedAllocation> failed_allocation = {};
};

}  // namespace stepcast
