#include "sim/apps/interop/timings/peak_reading.h"

#include <algorithm>

#include "sim/apps/interop/timings/known_programs.h"
#include "sim/apps/interop/timings/witnesses.h"

namespace stepcast {
namespace {

using Measure = MeasuredUnit::Measure;

/// Returns the bytes of a logged size, or 0 if it exceeds a GPU in every possible unit. Programs
/// usually divide by powers of 1,024 even where they print "MB" or "GB".
double logged_bytes(double value, double scale, const TimedJob& job) {
  constexpr double kMebibyte = 1 << 20, kGibibyte = 1 << 30, kCapacityMargin = 1.08;
  if (scale > 0) return value * (scale == 1e6 ? kMebibyte : scale == 1e9 ? kGibibyte : scale);
  for (const double unit : {kGibibyte, kMebibyte, 1.0})
    if (value * unit <= kCapacityMargin * job.memory_bytes)
      return value * unit > job.memory_bytes / 1024 ? value * unit : 0;
  return 0;
}

/// Returns the log's memory fields, and the other fields that `stated` declares to be sizes.
std::vector<LoggedPeak> possible_peaks(const LoggedTimes& log,
                                       std::span<const StatedReading> stated) {
  std::vector<LoggedPeak> peaks = log.peaks;
  for (const StatedReading& reading : stated)
    for (const RecordSeries& series : log.series)
      for (std::size_t c = 0; c < series.columns.size(); ++c) {
        if (reading.unit.measure != Measure::kMemory ||
            !series.columns[c].meaning.is_named(reading.field))
          continue;
        LoggedPeak& peak = peaks.emplace_back(LoggedPeak{series.columns[c].meaning});
        for (const SeriesRow& row : series.rows) peak.value = std::max(peak.value, row.value(c));
      }
  return peaks;
}

}  // namespace

std::vector<PeakReading> read_peaks(const LoggedTimes& log, const TimedJob& job,
                                    std::span<const StatedReading> stated) {
  const std::vector<StatedReading> known =
      log.series.empty() ? std::vector<StatedReading>() : known_readings(log.series.front());
  // A size that is logged only before the steps lacks the activations and the optimizer's state. A
  // series of one or two records may be a summary at the end of the run.
  const std::int64_t first_step_line =
      !log.series.empty() && log.series.front().rows.size() > 2 ? log.series.front().first_line : 0;
  std::vector<PeakReading> named, clear;
  for (auto& [meaning, value, last_line, names_step] : possible_peaks(log, stated)) {
    // The allocator keeps what it has reserved, so that size is a peak whenever it is logged.
    bool is_peak = meaning.is_peak || meaning.unit.memory_kind == "reserved", is_named = false;
    double stated_scale = 0;
    for (const StatedReading& reading : known) {
      if (!meaning.is_named(reading.field)) continue;
      // No GPU has a tebibyte, so another program has used this name for a smaller unit.
      MeasuredUnit usual = reading.unit;
      if (value * usual.scale > 0x1p40) usual.scale = 0;
      meaning.unit = filled_unit(meaning.unit, usual);
      is_peak = true;
    }
    for (const StatedReading& reading : stated) {
      if (meaning.is_named(reading.field)) {
        meaning.unit = filled_unit(reading.unit, meaning.unit);
        stated_scale = reading.unit.scale;
        is_named = true;
      } else if (reading.field.empty() && !reading.unit.is_speed()) {
        meaning.unit = filled_unit(meaning.unit, reading.unit);
      }
    }
    const double bytes =
        stated_scale > 0 ? value * stated_scale : logged_bytes(value, meaning.unit.scale, job);
    if (bytes > 0 && (is_named || (is_peak && (names_step || last_line >= first_step_line))))
      (is_named ? named : clear)
          .push_back({std::min(bytes, kMaxLoggedNumber), meaning.unit.memory_kind,
                      quoted_field(meaning.shown), meaning.unit.scale == 0 && value <= 100});
  }
  return named.empty() ? clear : named;
}

}  // namespace stepcast
