#include "sim/apps/interop/exporters/real_run.h"

#include <algorithm>
#include <cmath>

namespace stepcast {

std::int64_t warmup_steps(const Scenario& scenario, const LaunchOptions& options) {
  constexpr std::int64_t kMaxWarmupSteps = 2000;  // as in Llama 2 and DeepSeek-V3
  const std::int64_t steps = exported_steps(scenario, options);
  const std::int64_t share = std::llround(std::ceil(kWarmupFraction * static_cast<double>(steps)));
  // Limit the warm-up to steps - 1, because Megatron-LM requires at least one step after the
  // warm-up.
  return std::min({share, kMaxWarmupSteps, steps - 1});
}

std::int64_t save_interval(const Scenario& scenario, const LaunchOptions& options) {
  return std::clamp<std::int64_t>(exported_steps(scenario, options) / 10, 100, 1000);
}

std::vector<std::string> run_variables(const Scenario& scenario, const LaunchOptions& options,
                                       std::string_view learning_rate) {
  std::vector<std::string> entries = {
      "OUTPUT_DIR (default ./output): a folder that all nodes share, for this run only. After a "
      "stop, start the script again: it resumes from the last checkpoint there.",
      "SAVE_INTERVAL (default " + std::to_string(save_interval(scenario, options)) +
          "): the number of steps between checkpoints.",
      "LR (default " + std::string(learning_rate) +
          "): the peak learning rate, which is not tuned for this model. It warms up, and then "
          "decays linearly to 0. The other optimizer settings are the framework's defaults."};
  if (options.steps == 0 && !scenario.run.has_length())
    entries.insert(
        entries.begin(),
        "The length of the run. The scenario states none, so the script may stop after " +
            std::to_string(exported_steps(scenario, options)) +
            " steps; export it again with --steps.");
  return entries;
}

}  // namespace stepcast
