#include "tools/cli/spelling/usage_errors.h"

#include <algorithm>

#include "sim/base/nearest_name.h"
#include "sim/base/plain_text.h"
#include "tools/cli/spelling/flag_spellings.h"

namespace stepcast::cli {
namespace {

/// Advice for options that have no equivalent. The first row that matches applies.
struct WrongOption {
  std::string_view guesses;  ///< the wrong names, separated by spaces
  /// The advice is given only if the subcommand accepts this option. Without one, it is given for
  /// every subcommand, and for a subcommand with such a name.
  std::string_view needs;
  std::string_view advice;
};
constexpr WrongOption kWrongOptions[] = {
    {"--*mtbf --mttf --failure* --reliability --goodput --checkpoint-* --restart-*", "",
     "with --tokens, `stepcast predict` counts failures; change them with --failures N (per day "
     "and 8 GPUs) or --mtbf 8h (of a whole job of --gpus), --restart 15min and "
     "--checkpoint-interval 30min"},
    {"--buy* --own* --purchase* --capex --tco --amorti* --years --rent* --spot --reserved", "",
     "to compare buying with renting, give `stepcast search --offers FILE` an offer whose term is "
     "owned, as in scenarios/offers/example.json; without --tokens, `stepcast search --model M "
     "--gpus 64 --topologies h100,b200` ranks clusters by the cost of owning them"},
    {"--max-gpus --min-gpus", "",
     "list the allowed sizes, as in `stepcast search --gpus 128,256,512`"},
    {"--sweep --vary --scaling", "",
     "compare sizes with `stepcast search --gpus 8,16,32`, networks with `stepcast search --vary "
     "oversubscription=1,2,4`, and other values with `stepcast tune --vary seq-len=4k,8k`"},
    {"--infer* --serving --decode --prefill", "", "stepcast predicts training, not inference"},
    {"--currency --eur", "", "all amounts are in USD; convert --price and --budget to it"},
    {"--nodes --num-nodes --nnodes", "--gpus", "give the total number of GPUs with --gpus"},
    {"--async* --disaggregated", "--generation-gpus",
     "write --generation-gpus N for the GPUs that generate while the others train"},
    {"--batch* --bs --*batch-size --*-batch --*batch-tokens", "--mbs",
     "give the sequences of a step with --global-batch-size, and those of one GPU's microbatch "
     "with --mbs"},
    {"--*-steps --*.steps --*-iters --train-samples --dataset-size", "--launch",
     "give the length of the run with --tokens, or to fine-tune with --samples and --epochs"},
    {"--hsdp --*shard-degree --*replicate-degree", "--tp",
     "write --fsdp, and for HSDP also --shard-group N, the GPUs that shard one copy"},
    {"--*offload", "--tp",
     "write --offload optimizer, gradients or weights, or --offload-activations"},
    {"--mode --method --finetune --fine-tune --sft", "--lora",
     "remove it, since --samples N fine-tunes all weights; add --lora or --qlora with --lora-r N, "
     "or --dpo"},
    {"--rank", "--lora",
     "a LoRA rank is --lora-r; `stepcast memory --verbose` shows every pipeline stage"},
    {"--rollout*", "--rl", "a step has --prompts prompts with --samples-per-prompt responses each"},
    {"--layers --hidden --*heads --d-model", "--tp",
     "give --model a size such as 1.3b or a config.json, and change it with --num-layers, "
     "--hidden-size or --set model.num_heads=16"},
    {"--ac --activation-checkpoint*", "--recompute",
     "write --recompute by_operator for PyTorch's selective checkpointing, or selective for "
     "Megatron-LM's"},
    {"--lr --learning-rate --warmup* --weight-decay --lora-alpha", "--launch",
     "it does not change a prediction; remove it"},
    {"--deepspeed --deepspeed-config", "--stack",
     "write --set stack.sharding=deepspeed --zero-stage 3, or read your configuration with "
     "`stepcast import auto`"},
    {"--slow --fault* --straggler*", "--networks",
     "use --networks, which simulates a failed uplink, or `stepcast predict`"},
    {"--slow-* --fault* --fail-* --straggler*", "--slow",
     "write --slow \"gpu 5 = 1.3\" or --slow \"uplink 2 = failed\""},
    {"--*bandwidth --*latency --fabric --interconnect --nics* --sites", "--network",
     "write --network ethernet, --nic-bandwidth 200Gb/s, --nic-latency 5us, or --set "
     "topology.FIELD=VALUE for a field "
     "that `stepcast schema topology` lists"},
};

/// Returns the advice of kWrongOptions for `name`, or "". `command` may be null.
std::string listed_advice(const std::string& name, const Command* command) {
  for (const WrongOption& wrong : kWrongOptions)
    if (is_listed(name, wrong.guesses) &&
        (wrong.needs.empty() || (command && option_named(*command, wrong.needs))))
      return std::string(wrong.advice);
  return "";
}

/// Returns whether `typed` is `flag` with one typing error. In a short name, another letter makes
/// another word, as in --gbs and --mbs, or --flops and --flows.
bool is_mistyped(std::string_view typed, std::string_view flag) {
  const bool is_short = typed.size() < 8;
  if (typed.size() < 6) return false;
  while (!typed.empty() && flag.starts_with(typed.front())) {
    typed.remove_prefix(1);
    flag.remove_prefix(1);
  }
  while (!typed.empty() && flag.ends_with(typed.back())) {
    typed.remove_suffix(1);
    flag.remove_suffix(1);
  }
  if (typed.size() == 2 && flag.size() == 2) return typed[0] == flag[1] && typed[1] == flag[0];
  return flag.size() <= 1 && typed.size() <= (is_short ? 0U : 1U);
}

/// Returns what to do instead of the unknown option `typed`, or "".
std::string option_advice(const Command& command, const std::string& typed,
                          const std::deque<Command>& commands) {
  const std::string name = flag_meant_by(typed, command);
  if (std::string advice = listed_advice(name, &command); !advice.empty()) return advice;
  for (const char* other_name : {"predict", "search"}) {
    const Command& other = *std::ranges::find(commands, other_name, &Command::name);
    const Option* const option = option_named(other, flag_meant_by(name, other));
    if (option == nullptr) continue;
    if (option->sets_scenario && is_listed(command.name, "jobs compare"))
      return "save the job with `stepcast predict ... -o job.json`, and give that scenario";
    return "use `stepcast " + other.name + "`, which has it";
  }
  for (const Option& option : command.options.all())
    for (const std::string& flag : option.words())
      if (is_mistyped(name, flag)) return "did you mean " + flag + "?";
  if (!option_named(command, "--tp")) return "";
  return "--set changes any field of a scenario, and `stepcast import auto` reads all settings of "
         "a launch script";
}

/// Returns the undeclared options in `words` with their advice. The message is empty if there are
/// none. Such an option may have a meaning in another form.
Problem undeclared_options(const std::vector<std::string>& words, const Command& command,
                           const std::deque<Command>& commands) {
  Problem problem;
  std::string& text = problem.message;
  for (auto word = words.begin() + 2; word != words.end() && *word != "--"; ++word) {
    const std::string name = word->substr(0, word->find('='));
    if (!name.starts_with("--") || option_named(command, name)) continue;
    if (!text.empty()) text += "; ";
    if (const std::string flag = flag_meant_by(name, command);
        arguments_meant_by(flag, "1", command)) {
      text += name + " needs a value";
    } else if (arguments_meant_by(flag, "", command)) {
      text += name + " does not take this value";
    } else {
      text += "unknown option " + name;
      problem.code = "unknown_option";
    }
    if (const std::string advice = option_advice(command, name, commands);
        text.find(advice) == std::string::npos)
      text += ": " + advice;
  }
  return problem;
}

std::string unknown_command_text(const std::string& name, const std::deque<Command>& commands) {
  if (const std::string advice = listed_advice("--" + name, nullptr); !advice.empty())
    return "unknown command \"" + name + "\": " + advice;
  std::vector<std::string> names;
  for (const Command& known : commands) names.push_back(known.name);
  return unknown_name("command", name, names);
}

}  // namespace

Problem usage_problem(const std::string& error, const std::vector<std::string>& words,
                      const std::deque<Command>& commands) {
  const std::string& first = words[1];
  const auto command = std::ranges::find(commands, first, &Command::name);
  if (command == commands.end()) {
    const bool is_option = first.empty() || first.front() == '-';
    return {.message = (is_option ? error : unknown_command_text(first, commands)) +
                       " (see stepcast --help)"};
  }
  Problem problem = undeclared_options(words, *command, commands);
  std::string& text = problem.message;
  if (!text.empty() && first == "capture") text += "; the script's own arguments go after --";
  if (text.empty()) text = error;
  if (const auto lengths = std::ranges::find(words, "--lengths");
      words.end() - lengths > 3 && !lengths[2].starts_with('-') && !lengths[3].starts_with('-'))
    text += "; --lengths takes one file, so join them, as cat does with JSONL files";
  text += " (see stepcast " + first + " --help)";
  return problem;
}

}  // namespace stepcast::cli
