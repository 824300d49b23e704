// Compares predicted and measured step times for jobs whose steps differ periodically, as with
// DiLoCo or gossip. Each kind of step is measured in a separate training run that repeats only that
// step (LiveOptions::repeated_step), so a long period costs no more than a short one.
#pragma once

#include <span>
#include <vector>

#include "kernels/runtime/compare/comparison.h"
#include "sim/program/step_kinds.h"

namespace stepcast {

/// Returns the groups of identical training steps that must be timed separately, such as DiLoCo's
/// steps with and without synchronization. The list is empty if all steps after the warm-up are
/// identical.
std::vector<AlikeSteps> steps_to_repeat(const Job& job);

/// Returns the mean predicted and measured step time of a job that cycles through several kinds of
/// steps, as DiLoCo does. comparisons[i] is the result for kinds[i], and must hold a valid
/// measurement (an empty `not_measurable`). Times and quantiles are weighted by how often each kind
/// of step occurs. The traces are taken from the slowest kind.
LiveComparison mean_over_period(std::span<const AlikeSteps> kinds,
                                std::span<const LiveComparison> comparisons);

}  // namespace stepcast
