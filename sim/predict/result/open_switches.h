// Estimates the step time uncertainty caused by framework options that a scenario leaves unset,
// such as the attention backend or torch.compile.
#pragma once

#include <vector>

#include "sim/engine/simulate.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the framework options, such as the attention backend, that the scenario leaves unset and
/// that affect its step time, the most uncertain first. An option's uncertainty is the fraction of
/// the step that it affects, times StackChoice::spread.
std::vector<OpenSwitch> open_switches(const Software& software, const StepFacts& facts,
                                      const Simulation& simulation);

}  // namespace stepcast
