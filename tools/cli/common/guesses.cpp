#include "tools/cli/common/guesses.h"

#include <algorithm>
#include <filesystem>
#include <iterator>

#include "sim/base/nearest_name.h"
#include "sim/base/plain_text.h"
#include "tools/cli/common/cluster_names.h"

namespace stepcast::cli {
namespace {

/// Advice for a wrong option whose correct name is too different for a spelling suggestion.
struct WrongOption {
  std::string_view guesses;  ///< the wrong names, separated by spaces
  std::string_view needs;    ///< The advice is given only if the subcommand accepts this option.
  std::string_view advice;
};
constexpr WrongOption kWrongOptions[] = {
    {"--gpu --gpu-type --device --hardware", "--cluster",
     "give the type and the number of GPUs, as in --topology h100 --gpus 8"},
    {"--nodes --num-nodes --nnodes", "--gpus", "give the total number of GPUs with --gpus"},
    {"--async* --disaggregated", "--generation-gpus",
     "write --generation-gpus N for the GPUs that generate while the others train"},
    {"--context-len* --context --seq*-length --max-seq*", "--seq-len", "use --seq-len"},
    {"--*-parallel --*-parallel-size", "--tp", "use --tp, --pp, --cp, --ep or --dp"},
    {"--fp8 --bf16 --fp16 --dtype", "--precision", "use --precision"},
    {"--framework", "--stack", "use --stack"},
    {"--schedule --pipeline-schedule --pp-schedule", "--tp",
     "write --set plan.schedule=NAME; `stepcast list schedules` has the names"},
    {"--deepspeed --deepspeed-config", "--stack",
     "write --set stack.sharding=deepspeed --zero-stage 3, or read your configuration with "
     "`stepcast import auto`"},
    {"--html", "--report", "use --report"},
    {"--days --weeks --months", "--deadline", "write --deadline 60d"},
    {"--deadline --budget --topologies --offers --networks --vendor", "--tp",
     "use `stepcast search`, which has it"},
    {"--slow --fault*", "--networks",
     "use --networks, which simulates a failed uplink, or `stepcast predict`"},
};

const Option* option_named(const Command& command, std::string_view name) {
  for (const Option& option : command.options.all())
    if (!option.has_place() && std::ranges::count(option.words(), name) > 0) return &option;
  return nullptr;
}

/// Returns what to do instead of the unknown option `name`, or "".
std::string option_advice(const Command& command, const std::string& name) {
  for (const WrongOption& wrong : kWrongOptions)
    if (is_listed(name, wrong.guesses) && option_named(command, wrong.needs))
      return std::string(wrong.advice);
  std::vector<std::string> known;
  for (const Option& option : command.options.all())
    if (!option.has_place()) std::ranges::move(option.words(), std::back_inserter(known));
  std::optional<std::string> meant = nearest_name(name, known);
  // If no option has a similar spelling, match by substring. This suggests "--global-batch-size"
  // for "--batch-size", and "--gpus" for "--num-gpus".
  for (const std::string& option : known)
    if (!meant && (option.find(name.substr(1)) != std::string::npos ||
                   (option.starts_with("--") && name.ends_with(option.substr(1)))))
      meant = option;
  return meant ? "did you mean " + *meant + "?" : "";
}

/// An option with a list takes all words up to the next option, and so also the scenario in
/// `predict --set plan.tp=2 job.json`. Moves such a scenario before the options.
void move_scenario_first(std::vector<std::string>& words, const Command& command) {
  const auto& options = command.options.all();
  if (options.empty() || options.front().names != "scenario") return;
  const bool has_model = std::ranges::any_of(words, [](const std::string& word) {
    return is_listed(word, "--model --model=* model=* --set=model=*");
  });
  auto scenario = words.end();
  for (auto word = words.begin() + 2; word != words.end();) {
    const Option* const option = option_named(command, word->substr(0, word->find('=')));
    if (option == nullptr) return;  // The scenario is in its place, or the parser has an error.
    const bool has_value = word++->find('=') != std::string::npos;
    if (option->is_flag()) continue;
    if (!has_value && word != words.end() && !(option->bare_value && word->starts_with("--")))
      ++word;
    const auto more = word;
    if (std::holds_alternative<std::vector<std::string>*>(option->target))
      word = std::find_if(word, words.end(),
                          [](const std::string& next) { return next.starts_with('-'); });
    if (word == more) continue;
    // Beside --model a scenario is optional, so it must differ from the values of the option.
    const std::string& last = word[-1];
    const bool takes_assignments = is_listed(option->names, "--set --slow --vary");
    if (takes_assignments ? last.starts_with('{') || last.find('=') == std::string::npos
                          : !has_model && (scenario == words.end() || word == words.end()))
      scenario = word - 1;
    if (takes_assignments && scenario == word - 1) break;
  }
  if (scenario != words.end()) std::rotate(words.begin() + 2, scenario, scenario + 1);
}

}  // namespace

std::vector<std::string> respelled(std::vector<std::string> words,
                                   const std::deque<Command>& commands) {
  if (is_listed(words[1], "help version")) words[1].insert(0, "--");
  const auto command = std::ranges::find(commands, words[1], &Command::name);
  if (command == commands.end()) return words;
  const Option* waiting = nullptr;  // the option, if any, whose value is the next argument
  for (auto word = words.begin() + 2; word != words.end() && *word != "--"; ++word) {
    const bool has_dash = word->starts_with('-');
    if (waiting && !has_dash) {
      if (waiting->delimiter || !std::holds_alternative<std::vector<std::string>*>(waiting->target))
        waiting = nullptr;
      continue;
    }
    const std::size_t equals = std::min(word->find('='), word->size());
    const std::string value = word->substr(equals);
    std::error_code failed;
    if (!has_dash && (value.empty() || std::filesystem::exists(*word, failed))) continue;
    std::string name = (has_dash ? "" : "--") + word->substr(0, equals);
    std::ranges::replace(name, '_', '-');
    const Option* const option = option_named(*command, name);
    if (option) *word = name + value;
    waiting = option && !option->is_flag() && (value.empty() || option->repeats) ? option : nullptr;
  }
  move_scenario_first(words, *command);
  spell_out_cluster(words, *command);
  return words;
}

std::string usage_text(const std::string& error, const std::vector<std::string>& words,
                       const std::deque<Command>& commands) {
  const std::string& first = words[1];
  const auto command = std::ranges::find(commands, first, &Command::name);
  if (command == commands.end()) {
    std::vector<std::string> names;
    for (const Command& known : commands) names.push_back(known.name);
    const bool is_option = first.empty() || first.front() == '-';
    return (is_option ? error : unknown_name("command", first, names)) + " (see stepcast --help)";
  }
  std::string text = error;
  if (const auto lengths = std::ranges::find(words, "--lengths");
      words.end() - lengths > 3 && !lengths[2].starts_with('-') && !lengths[3].starts_with('-'))
    text += "; --lengths takes one file, so join them, as cat does with JSONL files";
  for (auto word = words.begin() + 2; word != words.end() && *word != "--"; ++word) {
    const std::string name = word->substr(0, word->find('='));
    if (!name.starts_with("--") || option_named(*command, name)) continue;
    if (const std::string advice = option_advice(*command, name); !advice.empty())
      text += "; instead of " + name + ", " + advice;
  }
  return text + " (see stepcast " + first + " --help)";
}

}  // namespace stepcast::cli
