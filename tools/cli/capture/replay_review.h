// Checks the operator times measured by `stepcast profile --for` against the device's peak
// throughput, the cost model's estimates, and the trace of a real training step.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/capture/record.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

struct ReplayReview {
  /// The operator times that passed the checks, each annotated with `replay_ratio`.
  TimedOperators timed;
  /// Maps the name of each rejected operator to the reason.
  std::map<std::string, std::string> left_out = {};
  std::vector<Note> warnings = {};
  /// The operators' replayed time divided by their time in a traced real step; 0 without a trace.
  double replay_ratio = 0;
  /// A message with the result of comparing the replay with the traced real step.
  std::string check = {};
};

/// Checks `timed`, the measured times of the operator calls in `record`, which is the capture
/// record of `scenario`. Rejects times that are faster than the hardware allows. Throws
/// Error(kLiveRank) if the rejected calls make up most of the modeled time, because the timer or
/// the device must then be faulty.
ReplayReview review_replay(TimedOperators timed, const Record& record, const Scenario& scenario);

}  // namespace stepcast::cli
