// Lists the names of reinforcement learning (RL) methods, so that the importers for supervised
// training can detect and reject RL runs.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

/// The names of RL methods, in lower case and separated by spaces for is_listed().
inline constexpr std::string_view kRlMethods =
    "rl rlhf rlvr grpo ppo rloo gspo dapo gdpo reinforce onlinedpo online_dpo online-dpo xpo "
    "nashmd";

inline constexpr std::string_view kRlIsNotModeled =
    "this form of reinforcement learning (RL) is not modeled; import a script of verl, or ask for "
    "a step of GRPO with `stepcast predict --rl --model NAME --topology T --gpus N "
    "--prompts N --samples-per-prompt N --response-length N`";

/// Splits a file name into lowercase words. As special cases, "online_dpo" and "nash_md" become the
/// single words "onlinedpo" and "nashmd".
std::vector<std::string> words_of_name(std::string_view name);

}  // namespace stepcast
