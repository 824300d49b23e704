// The passes of a schedule on idle machines: each stage runs its passes one after the other, each
// pass waits for the tensor that another stage sends it, and none ends before the CPU has issued
// it. Nothing else holds a stage up, so with times that no simulation undercuts, neither does any
// simulation undercut the ends.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "sim/lowering/pipeline/schedules.h"

namespace stepcast {

/// Seconds, at the least.
struct PipelineTimes {
  std::vector<std::array<double, kNumPasses>> passes;  ///< by part of the model, by Pass
  /// Messages from each stage to the one behind it (of the last one: to the first), and to the one
  /// before it.
  std::vector<double> to_next, to_previous;
  /// Until both have come, where they leave together, by stage: they may share links.
  std::vector<double> to_both;
  /// The passes behind a message's exchange wait until it has been sent.
  bool awaits_sends = false;
  /// Of the CPU, as `passes`: until it has issued the last kernel of a pass, and behind it.
  std::vector<std::array<double, kNumPasses>> issue, issue_behind;
  /// It issues a pass when the messages before it have come and gone, and not ahead of them.
  bool host_waits = false;
};

/// When a stage has ended its last pass, and its CPU has issued it.
struct StageEnd {
  double passes = 0, cpu = 0;
};

/// By stage. `at`: how many stages, chunks and microbatches there are; its stage does not count.
std::vector<StageEnd> ends_of_stages(const Schedule& schedule, StagePosition at,
                                     const PipelineTimes& times);

}  // namespace stepcast
