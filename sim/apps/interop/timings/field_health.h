// Judges the health of a run by the values of its fields, whatever their names mean. A field that
// ends as NaN or infinity shows a run that has diverged.
#pragma once

#include <span>
#include <unordered_map>

#include "sim/apps/interop/timings/log_fields.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// The codes of the warnings about a run that has diverged, that may have, and that has recovered.
inline constexpr std::string_view kLossNotFinite = "loss_not_finite", kLossMissing = "loss_missing",
                                  kRecoveredValue = "recovered_value";

struct FieldHealth {
  /// The states are in the order of their severity.
  enum State : std::uint8_t {
    kFinite,
    kRecovered,
    kEndsEmpty,
    kLastNotFinite,
    kNeverFinite,
    kDiverged
  };

  std::string name = {};  ///< as reports may quote it
  std::string key = {};   ///< the name_key() of the whole name
  State state = kFinite;
  std::int64_t line = 0;  ///< the first of the latest values that are not finite; 0: a binary file
  bool is_nan_count = false;  ///< The field is the program's own count of steps with a NaN.
};

/// Returns a warning about the least healthy of `fields`, unless all are finite. If `stated` has
/// "loss=FIELD", other fields do not count.
std::optional<Note> health_warning(std::span<const FieldHealth> fields,
                                   std::span<const StatedReading> stated);

/// Follows the values of each field of each rank, in constant time per value and bounded memory.
class HealthRecorder {
 public:
  /// Adds the values of `record`. `counter` is its step counter, or null. `epoch` tells apart
  /// the records of a counter that starts over.
  void add(const LogRecord& record, const LogField* counter, double epoch);
  /// Notes that `line` reports a training step. Fields that end before the first are settings.
  void note_step(std::int64_t line) {
    if (first_step_line_ == 0) first_step_line_ = line;
    last_step_line_ = line;
  }
  bool has_steps() const { return first_step_line_ > 0; }
  std::vector<FieldHealth> finish() const;

 private:
  /// The values of one field in one kind of line. A gap is a sequence of values that are not
  /// finite.
  struct Values {
    FieldHealth health = {};
    std::uint64_t label = 0;  ///< identifies the rank and the field, in any kind of line
    std::int64_t count = 0, finite = 0, gap = 0, first_gap = 0, longest_gap = 0;
    std::int64_t record = 0, first_line = 0, last_line = 0;
    double step = NAN, epoch = 0;
    /// `gap` and `longest_gap` before the latest step.
    std::int64_t earlier_gap = 0, earlier_longest_gap = 0;
    bool has_nan = false;       ///< whether a value was NaN or infinite, and not only null
    bool step_has_nan = false;  ///< whether a record of the latest step had such a value
    bool has_empty_cells = false;
    bool descends = true;  ///< whether the input lists the newest step first

    void add(LogField::Kind kind, double at_step, double in_epoch, std::int64_t line);
    FieldHealth judged() const;
  };

  std::unordered_map<std::uint64_t, Values> fields_;
  /// Maps the key of each recent label of a NaN in a sentence to its last line, as for "Loss is
  /// nan, stopping".
  std::unordered_map<std::string, std::int64_t> last_nans_;
  std::int64_t records_ = 0, first_step_line_ = 0, last_step_line_ = 0;
  bool has_finite_loss_ = false;
};

}  // namespace stepcast
