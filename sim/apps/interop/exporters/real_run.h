// Framework-independent settings for exported scripts that train on a real dataset: learning rate,
// warm-up and checkpoint interval.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"

namespace stepcast {

/// The default peak learning rate in exported Megatron-LM and torchtitan scripts. The environment
/// variable LR overrides it.
inline constexpr std::string_view kPretrainingLearningRate = "1e-4";
/// The fraction of the training steps that is used for learning rate warm-up.
inline constexpr double kWarmupFraction = 0.05;

/// Returns the number of warm-up steps: kWarmupFraction of the run, and at most 2,000.
std::int64_t warmup_steps(const Scenario& scenario, const LaunchOptions& options);

/// Returns the default number of steps between checkpoints: a tenth of the run, clamped to [100,
/// 1000]. The environment variable SAVE_INTERVAL overrides it.
std::int64_t save_interval(const Scenario& scenario, const LaunchOptions& options);

/// Returns descriptions of the environment variables OUTPUT_DIR, SAVE_INTERVAL and LR for the
/// script's header (TrainingJob::to_set). `learning_rate` is the default value of LR.
std::vector<std::string> run_variables(const Scenario& scenario, const LaunchOptions& options,
                                       std::string_view learning_rate);

}  // namespace stepcast
