// Turns profiler traces into a measured split of the step, and such a split into symptoms.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/judge/verdict/causes/symptoms.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

/// Reads the torch.profiler traces of a run of `scenario`, whose step takes `step_time` without the
/// profiler. Throws the errors of read_traces() and join_traces(), and Error(kInput) for traces of
/// another job.
MeasuredSplit traced_split(const std::vector<std::string>& paths, const Scenario& scenario,
                           Seconds step_time);

/// Appends what `split` shows of a job with `ranks` ranks and the predicted state `healthy`.
void add_split_readings(const MeasuredSplit& split, std::int64_t ranks, const StepState& healthy,
                        std::vector<SymptomReading>& readings);

}  // namespace stepcast
