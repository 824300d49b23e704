// Recognizes the records of reinforcement learning, whose steps include generation and so must not
// count as supervised training.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// Arguments that only the RL trainers of TRL and ms-swift have, as for is_listed().
inline constexpr std::string_view kRlArguments =
    "num_generations num_ppo_epochs rloo_k missing_eos_penalty reward_model_path";

/// Returns the metric or argument in a line of a log that only RL has, or "". `is_json` tells that
/// the whole file is JSON, such as trainer_state.json.
std::string rl_sign_in(std::string_view line, bool is_json);

/// Returns the error message, to be appended to a file name, for a run that `sign` identifies as
/// RL.
std::string rl_run_message(const std::string& sign);

}  // namespace stepcast
