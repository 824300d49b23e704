// Compares the times that `stepcast profile --for` has measured with the device's peak rates, with
// the models, and with a traced real step.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/capture/record.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

struct ReplayReview {
  TimedOperators timed;                              ///< the accepted times, with `replay_ratio`
  std::map<std::string, std::string> left_out = {};  ///< why each rejected operator was rejected
  std::vector<Note> warnings = {};
  /// The operators' replayed time divided by their time in a traced real step; 0 without a trace.
  double replay_ratio = 0;
  std::string check = {};  ///< a sentence on the comparison with that step
};

/// Reviews the times of the calls in `record`, which belongs to `scenario`. Throws Error(kLiveRank)
/// if so many are impossible that the clock or the device must be wrong.
ReplayReview review_replay(TimedOperators timed, const Record& record, const Scenario& scenario);

}  // namespace stepcast::cli
