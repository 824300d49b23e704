// The trainer's part of an RL step, as ordinary programs. verl balances the tokens among replicas
// and microbatches, so all microbatches are taken to be equal.
#pragma once

#include <cstdint>
#include <span>

#include "sim/predict/stage_memory.h"
#include "sim/rl/rl_scenario.h"

namespace stepcast {

/// E[L] and E[L^2] of the trainer's sequence length L: prompt plus response, with any padding.
struct SequenceMoments {
  double mean = 0, mean_square = 0;
};

SequenceMoments sequence_moments(const RlSettings& rl, std::span<const std::int64_t> responses);

/// Returns the scenario of one optimizer step.
Scenario update_scenario(const RlScenario& scenario, const SequenceMoments& lengths);

/// The simulated passes over all responses of a step.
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
  /// Host memory per rank. `on_host` holds the plan's offloaded state and FSDP's reference model,
  /// and `rl.offload` adds `offloaded`. `host_capacity` is the rank's share of its node, or 0 if
  /// unknown.
  Bytes on_host, offloaded, host_capacity;
};

/// Predicts the trainer's GPU and host memory. Throws the errors of build_programs().
TrainerMemory trainer_memory(const RlScenario& scenario, const SequenceMoments& lengths);

}  // namespace stepcast
