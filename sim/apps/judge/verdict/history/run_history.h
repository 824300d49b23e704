// Describes a measured run over time: its slowdowns, its stalls, and its projected end and cost.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/judge/verdict/history/stall_groups.h"
#include "sim/apps/judge/verdict/history/step_series.h"
#include "sim/apps/judge/verdict/measured_run.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// The rest of a run at its current pace. Neither the measured nor the predicted figures include
/// future failures. Costs are 0 if the cluster has no price.
struct RunProjection {
  double total_steps = 0, remaining_steps = 0;
  Seconds pace{0};  ///< the current time per step, including recurring stalls
  Seconds remaining_time{0}, predicted_remaining_time{0};
  Seconds remaining_stalls{0};  ///< the part of `remaining_time` that recurring stalls take
  Seconds total_time{0}, predicted_total_time{0};
  Dollars total_cost{0}, predicted_total_cost{0}, remaining_cost{0};
  std::optional<double> end_date = {};  ///< counted like RunTimes::last_date
};

struct RunHistory {
  StepSeries series = {};  ///< empty for a single figure
  StepLevels levels = {};
  std::vector<StallGroup> stalls = {};
  Seconds logged_time{0};  ///< the wall-clock time of `series`
  /// The mean time per ordinary step that the log's clock shows, but the program's timer omits.
  Seconds untimed_per_step{0};
  DollarsPerHour price{0};                       ///< the hourly cost of the whole job
  std::optional<RunProjection> projection = {};  ///< set if the length of the run is known

  /// Returns the first slowdown that lasts to the end of the log, or null.
  const LevelChange* lasting_slowdown() const;
  bool slows_down() const { return lasting_slowdown() != nullptr; }
};

RunHistory history_of(const MeasuredRun& run);

// Formats the history of a measured run as text and as JSON.

/// Adds labeled lines about slowdowns, stalls, the end of the run and its bill. At Detail::kUsual,
/// there are at most five.
void add_history_lines(Document& document, const MeasuredRun& run, const RunHistory& history);

/// Returns a sentence such as "Steps take 35 % longer since step 1,201.", or "" if the run has no
/// lasting slowdown.
std::string slowdown_text(const RunHistory& history);

/// Returns an absent value if there is neither a series nor a projection.
Datum history_figures(const RunHistory& history);

}  // namespace stepcast
