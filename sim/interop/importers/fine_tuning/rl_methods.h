// The methods of reinforcement learning, which the readers of supervised training reject.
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

/// Returns the words of a file's name in lower case. "online_dpo" is one word, without its "_".
std::vector<std::string> words_of_name(std::string_view name);

}  // namespace stepcast
