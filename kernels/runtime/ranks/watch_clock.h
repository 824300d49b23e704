// The clock by which a monitor times stalled ranks.
#pragma once

#include <algorithm>
#include <optional>

namespace stepcast {

/// A monitor that did not run for longer than this was probably suspended together with the ranks
/// (Ctrl-Z, a paused virtual machine).
inline constexpr double kLongestAbsenceS = 0.5;

/// Returns the seconds without a heartbeat after which a rank counts as stalled. A rank that starts
/// its GPU libraries (RankContext::set_starting) gets 300 s by default, instead of 10 s:
/// ncclCommInitRank alone has taken 55 s [github.com/NVIDIA/nccl/issues/1646].
inline double stall_limit(double stand_still_s, bool is_starting) {
  constexpr double kStartUpFactor = 30;
  return is_starting ? kStartUpFactor * stand_still_s : stand_still_s;
}

/// Counts the seconds during which the monitor was running. A gap between two checks counts for at
/// most `longest_absence_s`. A suspension then neither looks like a stall nor delays the detection
/// of one, and the clock still advances on a machine so busy that every check is late.
class WatchClock {
 public:
  explicit WatchClock(double longest_absence_s = kLongestAbsenceS)
      : longest_absence_s_(longest_absence_s) {}

  /// Records a check at `wall_s` on a monotonic clock, and returns the seconds counted so far.
  double advance(double wall_s) {
    counted_s_ += std::min(absence(wall_s), longest_absence_s_);
    checked_at_s_ = wall_s;
    return counted_s_;
  }

  /// Returns the seconds since the last check, or 0 before the first.
  double absence(double wall_s) const { return wall_s - checked_at_s_.value_or(wall_s); }

 private:
  double longest_absence_s_;
  double counted_s_ = 0;
  std::optional<double> checked_at_s_;
};

}  // namespace stepcast
