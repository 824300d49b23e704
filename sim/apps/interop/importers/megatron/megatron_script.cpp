#include "sim/apps/interop/importers/megatron/megatron_script.h"

#include <algorithm>
#include <optional>

#include "sim/apps/interop/importers/megatron/flag_checks.h"
#include "sim/apps/interop/settings/settings.h"
#include "sim/apps/interop/shell/script_flags.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// Flags whose value is a path or a name. The import continues even if such a value cannot be
/// evaluated, for example because it uses an undefined shell variable.
constexpr std::string_view kFlagsWithNames =
    "--*-path --*-paths --*-dir --*-file --*-prefix --save --load --pretrained-checkpoint "
    "--tokenizer-model --deepspeed-config --wandb-project --wandb-exp-name --wandb-entity";

/// Name patterns of flags that take a value. If such a flag does not affect the prediction, its
/// value need not be known.
constexpr std::string_view kFlagsWithValues =
    "--*-interval --*-iters --*-samples --*-tokens --*-steps --*-mins --*-fraction --*-style "
    "--*-name --*-id --*-type --*-format --*-backend --*-level --*-size --*-eps --*-epsilon "
    "--*-std --*-minutes --*-workers --*-base --*-theta --*-coeff --*-port --*-addr --*-rank "
    "--*-ranks --*-step-start --*-step-end --*-beta1 --*-beta2 --*-loss-scale --*-factor --*-lr "
    "--*-dropout --*-epochs --*-impl --*-dtype --*-percent --*-weighted-split-paths --lr --epochs "
    "--lr-warmup-init --seed --split --weight-decay --clip-grad --loss-scale --hysteresis "
    "--rank --dist-url --train-data --valid-data --dataset --make-vocab-size-divisible-by";

/// Boolean flags, which take no value even if their names match kFlagsWithNames or
/// kFlagsWithValues. If a shell argument after such a flag cannot be evaluated, it must not be
/// ignored as if it were the flag's value, because it may expand to another flag.
constexpr std::string_view kSwitches =
    "--no-* --use-* --disable-* --enable-* --allow-* --auto-* --reset-* --*-to-tensorboard "
    "--log-world-size --log-batch-size --padded-samples";

/// Flags that have no effect in most runs, but can determine the vocabulary size, the software
/// stack or the attention kernel.
constexpr std::string_view kSometimesRead =
    "--tokenizer-type --merge-file --use-flash-attn* --attention-backend";

bool is_always_harmless(std::string_view flag) {
  return !is_listed(flag, kSometimesRead) && is_harmless_megatron_flag(flag);
}

bool takes_any_value(std::string_view flag) {
  return !is_listed(flag, kSwitches) &&
         (is_listed(flag, kFlagsWithNames) ||
          (is_listed(flag, kFlagsWithValues) && is_always_harmless(flag)));
}

FlagRules megatron_rules() {
  return {.marker = "--num-layers",
          .is_harmless = is_always_harmless,
          .takes_any_value = takes_any_value,
          .reject_other_runs = reject_other_runs};
}

/// Converts a YAML value into double-quoted shell arguments, so that variables in it are expanded
/// when the script is evaluated. Brackets enclose several arguments, unless `keeps_brackets`.
std::string shell_words(std::string value, bool keeps_brackets = false) {
  // Remove backslashes and quotes. They are escapes meant for a launch script that passes the
  // values through `eval`.
  std::erase_if(value,
                [](char letter) { return letter == '\\' || letter == '"' || letter == '\''; });
  const bool is_list = value.starts_with('[') && value.ends_with(']') && !keeps_brackets;
  std::string words;
  for (const std::string& word : is_list ? split_at(value, "[], \n") : split_at(value, " \n"))
    words += " \"" + word + '"';
  return words;
}

/// Returns a YAML value that Megatron-LM parses as one argument, such as "[0,1]", without spaces.
std::string python_expression(const Flag& setting) {
  std::string text;
  for (const std::string& element : setting.values) text += (text.empty() ? "" : ",") + element;
  std::erase(text, ' ');
  return setting.is_list ? '[' + text + ']' : text;
}

/// Converts a YAML map of flags into an equivalent shell script. Each flag keeps its line number,
/// so that errors point to the right line of the YAML file.
std::string script_of_yaml(const std::string& text, const std::string& file) {
  const FlagList settings = read_settings(text, file, {});
  std::string exports, command = "python";
  std::optional<std::string> section;
  int line = 1;
  for (const Flag& setting : settings.all()) {
    const std::string value = setting.values.empty() ? "" : setting.values.front();
    if (setting.name.starts_with("ENV_VARS.") && shell::is_name(setting.name.substr(9)) &&
        value.find_first_of("\"\\\n") == std::string::npos)
      exports += setting.name.substr(9) + "=\"" + value + "\"; ";
    const std::size_t dashes = setting.name.find("--");
    if (dashes == std::string::npos) continue;
    if (section && *section != setting.name.substr(0, dashes))
      throw Error(ErrorKind::kInput,
                  {{.file = file,
                    .line = setting.line,
                    .message = "a second map has flags; keep only the flags of one run"}});
    section = setting.name.substr(0, dashes);
    if (value == "false") continue;
    for (; line < setting.line; ++line) command += " \\\n";
    command += shell_words(setting.name.substr(dashes));
    if (value == "true") continue;
    if (is_listed(setting.name, "*freq *window-size"))
      command += shell_words(python_expression(setting), /*keeps_brackets=*/true);
    else
      for (const std::string& element : setting.values) command += shell_words(element);
  }
  return exports + command + "\n";
}

bool is_yaml_of_flags(const std::string& text) {
  return std::ranges::any_of(split_at(text, "\n"), [](const std::string& line) {
    const std::size_t begin = line.find_first_not_of(" \"'");
    return begin != std::string::npos &&
           is_listed(line.substr(begin), "--num-layers:* --num_layers:* --num-layers\":*");
  });
}

}  // namespace

FlagList megatron_script_flags(const std::string& text, const std::string& file,
                               const std::map<std::string, std::string>& variables) {
  const bool is_map = is_yaml_of_flags(text);
  try {
    return read_script_flags(
        is_map ? script_of_yaml(text, file) : text, file, megatron_rules(), variables,
        "stepcast does not run scripts. To let the shell expand the flags, put "
        "`stepcast import megatron-lm --topology NAME -o FILE -- ARGS...` in "
        "place of torchrun ARGS...; or import the run's log.");
  } catch (const Error& error) {
    if (is_map || error.kind() != ErrorKind::kInput || !is_listed(file, "*.yaml *.yml")) throw;
    std::vector<Problem> problems = {
        {.file = file,
         .message = "is YAML, but no map from flags to values, so it was read as a script; copy "
                    "its training command into a separate file"}};
    problems.insert(problems.end(), error.problems().begin(), error.problems().end());
    throw Error(ErrorKind::kInput, std::move(problems));
  }
}

FlagList megatron_command_flags(const std::vector<std::string>& words,
                                const std::map<std::string, std::string>& variables,
                                const std::string& source) {
  return read_command_flags(words, source, megatron_rules(), variables);
}

}  // namespace stepcast
