// Recognizes logs of reinforcement learning (RL) runs. An RL step includes text generation, so it
// must not be treated as a step of supervised training.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// A space-separated list of the arguments that only the RL trainers of TRL and ms-swift have.
inline constexpr std::string_view kRlArguments =
    "num_generations num_ppo_epochs rloo_k missing_eos_penalty reward_model_path";

/// Returns the name of an RL-specific metric or argument that occurs in the log line `line`, or ""
/// if there is none. Set `is_json` if the whole log is a JSON file, such as trainer_state.json.
std::string rl_sign_in(std::string_view line, bool is_json);

/// Returns "orpo", "kto" or "reward" if a metric in `line` belongs to that trainer, or else "". The
/// metric of KTO identifies it only in a log that also has the rewards of preference pairs.
std::string_view method_of_metrics(std::string_view line, bool is_json);

/// Returns the error message that rejects an RL run. `sign` is the metric or argument that
/// identified the run as RL. The caller puts the file name before the message.
std::string rl_run_message(const std::string& sign);

}  // namespace stepcast
