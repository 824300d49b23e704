// Groups the stalls of a run by their period and their cause.
#pragma once

#include <vector>

#include "sim/apps/judge/verdict/history/step_series.h"

namespace stepcast {

struct StallGroup {
  /// The cause that the log states, or kTraining if it states none.
  StepInterval::Kind kind = StepInterval::Kind::kTraining;
  std::int64_t count = 0;
  std::int64_t first_step = 0, last_step = 0;
  Seconds time{0};  ///< the total; for restarts, it includes the time of `lost_steps`
  /// At most one of the periods is set, and none for irregular stalls.
  double period_steps = 0;
  Seconds period_time{0};
  std::int64_t lost_steps = 0;  ///< the steps that had to be repeated after restarts
  bool recurs = false;          ///< whether the rest of the run is expected to have such stalls

  bool is_periodic() const { return period_steps > 0 || period_time > Seconds(0); }
  Seconds mean_length() const { return time / static_cast<double>(count); }
};

/// Returns the groups of stalls and restarts in `series`, with the longest total time first.
std::vector<StallGroup> stall_groups(const StepSeries& series);

}  // namespace stepcast
