// Comparisons of jobs whose steps differ, as with DiLoCo or gossip. Each kind of step has a run of
// its own that repeats it (LiveOptions::repeated_step), so a long period costs no more than a short
// one.
#pragma once

#include <span>
#include <vector>

#include "kernels/runtime/compare/comparison.h"
#include "sim/program/step_kinds.h"

namespace stepcast {

/// Returns the kinds of steps that need a run each. It is empty if all steps after the warm-up run
/// the same blocks.
std::vector<AlikeSteps> steps_to_repeat(const Job& job);

/// Returns the comparison of the mean step of a period, from a measurable comparison for each of
/// `kinds`. Times and quantiles are means weighted by how often each kind occurs; the traces are
/// those of the slowest kind.
LiveComparison mean_over_period(std::span<const AlikeSteps> kinds,
                                std::span<const LiveComparison> comparisons);

}  // namespace stepcast
