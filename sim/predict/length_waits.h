// The time that ranks wait for each other because their microbatches differ in length.
#pragma once

#include <span>

#include "sim/plan/microbatches.h"
#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The waiting time per step that is caused by microbatches of unequal length. A step is simulated
/// once for each microbatch shape, and this time is added to the mean of those step times.
struct LengthWaits {
  Seconds bubble;    ///< the time that stages wait for a longer microbatch on another stage
  Seconds replicas;  ///< the time that replicas wait for the slowest replica

  Seconds all() const { return bubble + replicas; }
};

/// Estimates the mean waits by sampling many steps, each of which assigns random microbatches of
/// `mix` to the replicas. `step_times[i]` is the step time for `mix.shapes[i]`.
///
/// Replicas that run a collective together in every microbatch, as under ZeRO-3 or expert
/// parallelism, wait for each other in every microbatch. Other replicas wait only at the end of the
/// step. Pipeline waits are found by replaying the schedule of `job`.
LengthWaits length_waits(const Scenario& scenario, const Job& job, const MicrobatchMix& mix,
                         std::span<const Seconds> step_times);

/// Throws Error(kUnsupported) if the microbatches of `scenario` differ in length. `use` names the
/// feature that can simulate only one shape, such as "a shared cluster".
void require_equal_microbatches(const Scenario& scenario, const std::string& use);

}  // namespace stepcast
