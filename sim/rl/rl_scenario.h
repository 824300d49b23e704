// Loads a scenario that has the object `rl`.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "sim/rl/rl_settings.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct RlScenario {
  /// The scenario without `rl`, on the GPUs that train. Each phase sets its own batch.
  Scenario trainer;
  RlSettings rl;
  bool has_plan = false;

  std::int64_t num_gpus() const { return trainer.num_gpus + rl.pool_gpus; }
  std::int64_t engine_gpus() const { return rl.pool_gpus > 0 ? rl.pool_gpus : trainer.num_gpus; }
};

/// Returns whether the scenario, a name, a path or JSON text, has `rl` after `changes`.
bool is_rl_scenario(const std::string& scenario, const Library& library,
                    std::span<const std::string> changes = {});

/// Loads an RL scenario with the overrides `changes`. The plan may be missing. Throws Error(kInput)
/// with all problems of its files, and Error(kUnsupported) for RL that is not modeled.
RlScenario load_rl_scenario(const std::string& scenario, const Library& library,
                            std::span<const std::string> changes = {});

/// Returns why the engines cannot have `tp` GPUs each, or "".
std::string why_not_engine_tp(const RlScenario& scenario, std::int64_t tp);

/// Returns why verl rejects the batch under the plan, and a batch that it accepts; or "".
std::string why_not_verl_batch(const RlScenario& scenario);

/// Throws Error(kInfeasible) unless the scenario has a plan, and engines that can run.
void require_runnable(const RlScenario& scenario);

/// These return the settings that decide the speed of generation and of training. The strings are
/// a stored format and must not be reworded: `rl.observations` of a saved scenario identifies the
/// settings of each measured run by them. Reports print them too.
std::string engine_settings_key(const RlScenario& scenario);
std::string trainer_settings_key(const RlScenario& scenario);
/// Returns a short form of the trainer's plan: "DP 8, FSDP, 16,384 tokens per microbatch".
std::string trainer_summary(const RlScenario& scenario);

}  // namespace stepcast
