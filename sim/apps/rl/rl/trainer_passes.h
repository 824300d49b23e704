// Simulates the trainer's phases of an RL step (log-probabilities and update) as ordinary training
// scenarios. verl balances the tokens across replicas and microbatches, so all microbatches are
// assumed to have the same size.
#pragma once

#include <cstdint>
#include <span>

#include "sim/apps/rl/rl/rl_scenario.h"
#include "sim/predict/stage_memory.h"

namespace stepcast {

/// E[L] and E[L^2] of the trainer's sequence length L: prompt plus response, with any padding.
struct SequenceMoments {
  double mean = 0, mean_square = 0;
};

SequenceMoments sequence_moments(const RlSettings& rl, std::span<const std::int64_t> responses);

/// Returns an ordinary training scenario that represents one optimizer step of the update phase.
Scenario update_scenario(const RlScenario& scenario, const SequenceMoments& lengths);

/// The simulated times of the update phase and of one forward-only pass, each over all responses of
/// an RL step.
struct TrainerTimes {
  Seconds update, forward;
  double update_microbatches = 0, forward_microbatches = 0;  ///< per replica and RL step
};

/// Simulates the trainer's passes of one RL step. Throws the errors of build_programs().
TrainerTimes trainer_times(const RlScenario& scenario, const SequenceMoments& lengths);

/// The memory of the trainer's most loaded GPU.
struct TrainerMemory {
  Bytes weights;
  Bytes state;      ///< weights, gradients and optimizer state that persist between phases
  Bytes forward;    ///< the tensors of the largest forward microbatch
  Bytes update;     ///< reserved memory at the peak of the update
  Bytes reference;  ///< the reference model's weights, if they are a separate copy on the GPU
  /// Host memory per rank. `on_host` is always needed, for the state that the plan offloads and for
  /// FSDP's reference model. `offloaded` is needed in addition if `rl.offload` is set.
  /// `host_capacity` is the rank's share of its node's memory, or 0 if unknown.
  Bytes on_host, offloaded, host_capacity;
};

/// Predicts the trainer's GPU and host memory. Throws the errors of build_programs().
TrainerMemory trainer_memory(const RlScenario& scenario, const SequenceMoments& lengths);

}  // namespace stepcast
