// A witness is a field from which the step time follows: a duration, a rate or a clock. Its name
// often allows several readings, and the other witnesses of the same records decide between them.
// The prediction plays no part.
#pragma once

#include "sim/apps/interop/timings/series_timeline.h"
#include "sim/base/messages/note.h"

namespace stepcast {

struct Witness {
  std::size_t column = 0;
  FieldMeaning meaning = {};
  std::vector<PossibleReading> readings = {};  ///< never empty
  double rounding = 0;                         ///< the largest relative error of a printed value
  bool is_selected = false;                    ///< whether the user named the field

  bool is_clock() const { return meaning.unit.span == MeasuredUnit::Span::kRun; }
  /// Returns the value of --measured-as that selects the first reading.
  std::string option() const;
  double seconds() const { return readings.front().seconds; }
  /// Returns the reading nearest to `step_seconds` if it is within `factor` of it, or else null.
  const PossibleReading* reading_near(double step_seconds, double factor) const;
};

/// Returns the witnesses of a series, the most direct first. `stated` are the user's readings. With
/// `logs_microbatches`, a time of an iteration or a batch is that of a microbatch.
std::vector<Witness> witnesses_of(const SeriesTimeline& timeline,
                                  std::span<const StatedReading> stated, bool logs_microbatches);

/// Returns the most reliable clock, or null.
const Witness* clock_among(std::span<const Witness> witnesses);

/// Returns the witness that gives the step time, and appends any warnings to `notes`. If the log is
/// ambiguous, the result has several readings, which may be of different fields.
std::optional<Witness> deciding_witness(const SeriesTimeline& timeline,
                                        std::span<const Witness> witnesses, const LogHints& hints,
                                        std::vector<Note>& notes);

/// A warning that stands for a second reading has one of these fields: the value of --measured-as
/// that selects that reading, or else the factor by which it changes the step time. kFirstReading
/// is the value that confirms the reading that was used.
inline constexpr const char *kOtherReading = "other_reading", *kOtherFactor = "other_factor",
                            *kFirstReading = "reading";

/// Returns `name` in quotes, as printable text.
std::string quoted_field(std::string_view name);

}  // namespace stepcast
