// The time that ranks wait for each other because their microbatches differ in length.
#pragma once

#include <span>

#include "sim/plan/microbatches.h"
#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The waiting time per step that microbatches of unequal length cause. It is added to the mean of
/// the step times that are simulated for each microbatch shape.
struct LengthWaits {
  Seconds bubble;    ///< Pipeline stages wait for a longer microbatch on another stage.
  Seconds replicas;  ///< Replicas wait for the slowest one.

  Seconds all() const { return bubble + replicas; }
};

/// Deals the microbatches of `mix` out to the replicas at random, and returns the mean waits of
/// many steps. `step_times` has the step time for each shape of the mix. Replicas that share a
/// collective of every microbatch of `job`, as under ZeRO-3 and expert parallelism, wait for each
/// other in every microbatch; the others wait at the end of the step. Pipelines follow the calls of
/// `job`.
LengthWaits length_waits(const Scenario& scenario, const Job& job, const MicrobatchMix& mix,
                         std::span<const Seconds> step_times);

/// Throws Error(kUnsupported) if the microbatches of `scenario` differ in length. `use` names the
/// feature that can simulate only one shape, such as "a shared cluster".
void require_equal_microbatches(const Scenario& scenario, const std::string& use);

}  // namespace stepcast
