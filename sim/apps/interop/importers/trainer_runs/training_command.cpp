#include "sim/apps/interop/importers/trainer_runs/training_command.h"

#include <algorithm>

#include "sim/apps/interop/importers/foreign_programs.h"
#include "sim/apps/interop/importers/key_tables.h"
#include "sim/apps/interop/settings/setting_list.h"
#include "sim/apps/interop/settings/settings.h"
#include "sim/apps/interop/shell/command_flags.h"
#include "sim/apps/interop/shell/hostfile.h"
#include "sim/apps/interop/shell/script.h"
#include "sim/apps/interop/shell/slurm.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr const char* kBatchSizeFlag = "--per-device-train-batch-size";
/// The flags that identify a command as a training command.
constexpr std::string_view kTrainingFlags =
    "--per-device-train-batch-size --gradient-accumulation-steps --num-train-epochs --do-train";
constexpr std::string_view kTrainingTools = "trl llamafactory-cli lmf axolotl tune swift";
constexpr std::string_view kTrainingVerbs = "train run sft pt rlhf dpo grpo rloo kto reward";
constexpr std::string_view kProcessLaunchers =
    "torchrun deepspeed accelerate torch.distributed.* accelerate.commands.launch mpirun mpiexec";
constexpr std::string_view kConfigKeys = "config config_file config_path";
/// Arguments that affect the prediction, although they match a pattern in the lists of ignorable
/// ("harmless") keys.
constexpr std::string_view kKeysThatMatter =
    "lora_* *_in_4bit quantization_* double_quantization freeze_* *_train_samples "
    "accelerator_config.";
/// Arguments whose value need not be fully evaluated. For a path such as "$DIR/llama-7b", the last
/// component is often enough to identify the model or file.
constexpr std::string_view kKeysWithNames =
    "model model_name* model_id base_model deepspeed config dataset* template image_folder";
/// Flags that do not affect the prediction and need no value. If a shell argument that could not be
/// evaluated follows such a flag, it must not be ignored as the flag's value, because it may expand
/// to another flag.
constexpr std::string_view kHarmlessSwitches =
    "do_* overwrite_* use_* trust_remote_code push_to_hub plot_loss";

std::string key_of_flag(std::string_view flag) {
  std::string key(flag.substr(std::min(flag.find_first_not_of('-'), flag.size())));
  std::ranges::replace(key, '-', '_');
  return key;
}

bool is_harmless_argument(std::string_view flag) {
  const std::string key = key_of_flag(flag);
  const auto is_harmless_for = [&](const char* framework) {
    return std::ranges::any_of(key_tables(framework).harmless,
                               [&](const KeyRow& row) { return is_listed(key, row.keys); });
  };
  return !is_listed(key, kKeysThatMatter) && !is_listed(key, kKeysWithNames) &&
         (is_harmless_for("trainer") || is_harmless_for("trl"));
}

bool takes_any_argument(std::string_view flag) {
  const std::string key = key_of_flag(flag);
  return is_listed(key, kKeysWithNames) ||
         (is_harmless_argument(flag) && !is_listed(key, kHarmlessSwitches));
}

bool is_yaml_name(std::string_view word) { return is_listed(word, "*.yaml *.yml"); }

bool has_program(std::span<const shell::Field> words, std::string_view names) {
  return std::ranges::any_of(words, [&](const shell::Field& word) {
    return is_listed(shell::base_name(word.text), names);
  });
}

/// Returns the index in `words` of the training program: a Python file, a module after -m, or a
/// subcommand such as "sft" in "trl sft". Returns words.size() if there is none.
std::size_t index_of_program(const shell::Fields& words) {
  for (std::size_t i = 1; i < words.size(); ++i) {
    const std::string& word = words[i].text;
    const std::string_view before = shell::base_name(words[i - 1].text);
    if ((is_listed(before, kTrainingTools) && is_listed(word, kTrainingVerbs)) ||
        (word.ends_with(".py") && !word.starts_with('-')) ||
        (is_one_of(before, {"-m", "--module"}) && !is_listed(word, kProcessLaunchers) &&
         !word.starts_with('-') && !is_listed(word, "llamafactory.cli")) ||
        (before == "llamafactory.cli" && word == "train"))
      return i;
  }
  return words.size();
}

bool is_training_call(const shell::Invocation& call, const shell::Unknowns& unknowns) {
  const shell::Fields& words = call.words;
  const std::size_t program = index_of_program(words);
  if (program == words.size()) return false;
  const std::string& name = words[program].text;
  if (is_listed(name, kTrainingVerbs))
    return !has_program(words, "eleuther_eval generate quantize");
  if (name.starts_with("trl.scripts."))
    return name != "trl.scripts.env" && name != "trl.scripts.vllm_serve";
  if (name.starts_with("axolotl.cli.")) return name == "axolotl.cli.train";
  const std::string arguments = joined(words, program);
  // TRL's scripts have defaults for all of the Trainer's arguments.
  if (has_program(std::span(words).subspan(program, 1), "sft.py dpo.py") &&
      shell::has_flag(unknowns, arguments, "--model_name_or_path"))
    return true;
  return std::ranges::any_of(
             split_at(kTrainingFlags, " "),
             [&](const std::string& flag) { return shell::has_flag(unknowns, arguments, flag); }) ||
         (has_program(std::span(words).first(program), kProcessLaunchers) &&
          has_program(std::span(words).subspan(program), "*.yaml *.yml"));
}

/// Appends `flag` to `arguments` as the setting `key`. A JSON object is flattened into several
/// settings, and None becomes a setting without values.
void add_argument(const std::string& key, const Flag& flag, const std::string& file,
                  std::vector<Flag>& arguments) {
  Flag argument{.name = key, .line = flag.line, .written_as = flag.written_as};
  for (const std::string& value : flag.values) argument.values.push_back(yaml_scalar(value));
  if (flag.values.empty()) {
    // Convert --no_X to X=false. HfArgumentParser adds such a flag for each boolean X that defaults
    // to true.
    const bool is_negated = key.starts_with("no_") && key != "no_cuda";
    argument.name = key.substr(is_negated ? 3 : 0);
    argument.values = {is_negated ? "false" : "true"};
  } else if (is_one_of(flag.values.front(), {"None", "null"})) {
    argument.values.clear();
  } else if (flag.values.front().starts_with('{') && !is_harmless_argument(key + ".")) {
    const FlagList members = read_settings(flag.values.front(), file + " --" + key + ".yaml", {});
    for (const Flag& member : members.all())
      arguments.push_back(
          {.name = key + "." + member.name, .values = member.values, .line = flag.line});
    return;
  }
  arguments.push_back(std::move(argument));
}

/// Converts the "--name value" options among the shell arguments `words` into settings. A value
/// that could not be evaluated is kept as written, such as "$NUM_GPUS".
std::vector<Flag> options_among(std::span<const shell::Field> words,
                                const shell::Unknowns& unknowns) {
  std::vector<Flag> options;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string text = unknowns.shown(words[i].text), flag = shell::flag_name(text);
    if (flag.empty()) continue;
    std::string value = "true";
    if (flag.size() < text.size())
      value = text.substr(flag.size() + 1);
    else if (i + 1 < words.size() && !words[i + 1].text.starts_with('-'))
      value = unknowns.shown(words[++i].text);
    options.push_back({.name = key_of_flag(flag), .values = {value}, .line = words[i].line});
  }
  return options;
}

/// Parses one invocation of a training program in a shell script into a TrainingCommand.
class TrainingCallReader {
 public:
  TrainingCallReader(const shell::Invocation& call, const shell::EvaluatedScript& script,
                     const std::string& file)
      : call_(call),
        script_(script),
        file_(file),
        words_(call.words),
        program_(index_of_program(words_)) {}

  /// Parses the command. `settings` override its arguments. Shell arguments that could not be
  /// evaluated and may affect the run are reported in `problems`.
  TrainingCommand read(const std::map<std::string, std::string>& settings,
                       std::vector<Problem>& problems) && {
    command_.line = call_.line;
    command_.folder = call_.folder;
    command_.program = shown(program_);
    const bool is_tool = is_listed(command_.program, kTrainingVerbs);
    if (is_tool)
      command_.program =
          std::string(shell::base_name(words_[program_ - 1].text)) + " " + command_.program;
    if (command_.program == "tune run") move_past_recipe();
    const bool has_launcher = has_program(std::span(words_).first(program_), kProcessLaunchers);
    command_.is_one_process = !has_launcher && !is_tool;
    take_accelerate_options();
    take_positional_arguments();
    words_[program_].text = "train.py";
    for (const auto& [key, value] : settings) words_.push_back({.text = "--" + key + "=0"});
    shell::CommandFlags flags = shell::read_command(words_, script_.unknowns,
                                                    {.marker = kBatchSizeFlag,
                                                     .is_harmless = is_harmless_argument,
                                                     .takes_any_value = takes_any_argument,
                                                     .reject_other_runs = nullptr},
                                                    settings.size());
    if (!shell::add_hostfile_gpus(call_, script_.unknowns, flags))
      command_.gpu_problems = std::exchange(flags.gpu_problems, {});
    std::ranges::move(flags.problems, std::back_inserter(problems));
    std::ranges::move(flags.stray_words, std::back_inserter(command_.assumed));
    for (const Flag& flag : flags.flags)
      if (flag.line > 0) read_flag(flag);
    read_environment(flags);
    return std::move(command_);
  }

 private:
  std::string shown(std::size_t word) const { return script_.unknowns.shown(words_[word].text); }
  bool is_swift_tool() const { return command_.program.starts_with("swift "); }
  static std::int64_t count_in(const std::string& text) {
    return number_of<std::uint16_t>(text).value_or(0);
  }

  /// Handles torchtune's `tune run OPTIONS RECIPE --config ...` by treating it as a torchrun
  /// command whose training script is RECIPE.
  void move_past_recipe() {
    const auto config = std::ranges::find_if(
        words_, [](const shell::Field& word) { return shell::flag_name(word.text) == "--config"; });
    if (config == words_.end() ||
        config - words_.begin() < static_cast<std::ptrdiff_t>(program_) + 2)
      return;
    words_[program_].text = "torchrun";
    program_ = static_cast<std::size_t>(config - words_.begin()) - 1;
    if (shown(program_).find("single_device") != std::string::npos) command_.processes = 1;
  }

  void take_accelerate_options() {
    const auto first = std::ranges::find_if(words_, [](const shell::Field& word) {
      return is_listed(shell::base_name(word.text), "accelerate accelerate.commands.launch");
    });
    const auto program = words_.begin() + static_cast<std::ptrdiff_t>(program_);
    if (first >= program) return;
    command_.accelerate_options = options_among({first, program}, script_.unknowns);
    words_.erase(words_.begin(), program);
    program_ = 0;
  }

  /// Moves the program's positional arguments, which are the config file and any key=value
  /// overrides, from `words_` into `command_`.
  void take_positional_arguments() {
    bool is_value = false;
    for (std::size_t i = program_ + 1; i < words_.size();) {
      const std::string word = shown(i);
      const std::string key = word.substr(0, word.find('='));
      const bool is_setting =
          key.size() < word.size() && !key.empty() && std::ranges::all_of(key, [](char letter) {
            return shell::is_name_letter(letter) || letter == '.';
          });
      const bool is_config =
          i == program_ + 1 && !word.starts_with('-') && is_listed(word, "*.yaml *.yml *.json");
      const bool is_positional = !is_value && (is_setting || is_config);
      is_value = word.starts_with("--") && key.size() == word.size();
      if (!is_positional) {
        ++i;
        continue;
      }
      if (is_setting)
        add_argument(key,
                     {.name = key, .values = {word.substr(key.size() + 1)}, .line = words_[i].line},
                     file_, command_.arguments);
      else
        command_.config_file = word;
      words_.erase(words_.begin() + static_cast<std::ptrdiff_t>(i));
    }
  }

  void read_flag(Flag flag) {
    const std::string key = key_of_flag(flag.name);
    const std::string value = flag.values.empty() ? "" : flag.values.front();
    flag.written_as = "--" + key;
    if (key == "nnodes")
      command_.nodes = count_in(value);
    else if (key == "nproc_per_node")
      command_.processes_per_node = count_in(value);
    else if (key == "world_size")
      command_.processes = count_in(value);
    else if (is_listed(key, kConfigKeys) && (is_yaml_name(value) || command_.program == "tune run"))
      command_.config_file = value;
    else if (key != kProgramFlag)
      add_argument(key, flag, file_, command_.arguments);
  }

  void read_environment(const shell::CommandFlags& flags) {
    const auto variable = [&](const char* name) {
      return call_.environment.contains(name) ? call_.environment.at(name) : "";
    };
    command_.visible_gpus = std::ssize(split_at(variable("CUDA_VISIBLE_DEVICES"), ", "));
    // Unlike torchrun, DeepSpeed's launcher leaves all cores to each rank.
    constexpr std::int64_t kAllCores = 1024;
    command_.threads = std::min(count_in(variable("OMP_NUM_THREADS")), kAllCores);
    const auto launcher = std::span(call_.words).first(index_of_program(call_.words));
    if (command_.threads == 0 && has_program(launcher, "deepspeed")) command_.threads = kAllCores;
    if (is_listed(command_.program, "llamafactory* lmf*") || is_swift_tool()) {
      command_.nodes = count_in(variable("NNODES"));
      command_.processes_per_node = count_in(variable("NPROC_PER_NODE"));
    }
    if (is_swift_program(command_.program))
      for (const char* name : {"MAX_PIXELS", "IMAGE_MAX_TOKEN_NUM", "CELOSS_PARALLEL_SIZE"})
        if (!variable(name).empty())
          command_.arguments.push_back({.name = std::string("ENV.") + name,
                                        .values = {variable(name)},
                                        .line = call_.line,
                                        .written_as = name});
    leave_out_variables(command_.assumed, call_.environment);
    FlagList slurm(file_, {});
    slurm.environment = call_.environment;
    shell::add_slurm_gpus(command_.is_one_process, slurm);
    if (slurm.has("--world-size")) command_.processes = count_in(slurm.word("--world-size"));
    if (command_.visible_gpus == 0)
      command_.visible_gpus = count_in(variable("SLURM_GPUS_ON_NODE"));
    if (command_.nodes == 0 && has_program(call_.words, "srun"))
      command_.nodes = count_in(variable("SLURM_NNODES"));
    for (const Problem& problem : flags.gpu_problems)
      command_.assumed.push_back(
          assumption_note(kGpuCountCode,
                          "line " + std::to_string(problem.line) +
                              " does not settle the number of GPUs: " + problem.message,
                          {{"line", std::to_string(problem.line)}}, "--gpus"));
  }

  const shell::Invocation& call_;
  const shell::EvaluatedScript& script_;
  const std::string& file_;
  shell::Fields words_;
  std::size_t program_;
  TrainingCommand command_;
};

/// Strips a job submission wrapper from `call`. For example, "python submit.py -- torchrun
/// train.py" becomes "torchrun train.py".
shell::Invocation without_submitter(shell::Invocation call) {
  shell::Fields& words = call.words;
  const auto dashes = std::ranges::find(words, "--", &shell::Field::text);
  if (dashes != words.end() && has_program({words.begin(), dashes}, "*.py") &&
      (has_program({dashes, words.end()}, kProcessLaunchers) ||
       has_program({dashes, words.end()}, kTrainingTools) ||
       has_program({dashes, words.end()}, "python python3")))
    words.erase(words.begin(), dashes + 1);
  return call;
}

std::vector<shell::Invocation> training_calls(const shell::EvaluatedScript& script) {
  std::vector<shell::Invocation> calls;
  for (const shell::Invocation& written : script.invocations)
    if (shell::Invocation call = without_submitter(written);
        is_training_call(call, script.unknowns))
      calls.push_back(std::move(call));
  return calls;
}

/// Returns a key for deduplicating commands. Two commands have equal keys if they describe the same
/// run.
std::string identity_of(const TrainingCommand& command) {
  std::string identity = command.program + " " + command.config_file + " " +
                         std::to_string(command.processes) + " " + std::to_string(command.nodes) +
                         " " + std::to_string(command.processes_per_node);
  const auto add = [&](const std::vector<Flag>& flags) {
    for (const Flag& flag : flags)
      if (!is_harmless_argument(flag.name))
        for (const std::string& value : flag.values) identity += "\n" + flag.name + "=" + value;
  };
  add(command.arguments);
  add(command.accelerate_options.value_or(std::vector<Flag>()));
  return identity;
}

/// Evaluates a script so that the training command's environment variables are recorded.
/// evaluate_script() records them only for commands that contain a marker argument. The batch size
/// flag is tried as the marker first; if the training command lacks it, the script is evaluated
/// again with the program's name as the marker.
shell::EvaluatedScript evaluated_for_training(const std::string& text, const std::string& file,
                                              const std::map<std::string, std::string>& settings,
                                              std::int64_t gpus_per_node) {
  shell::EvaluatedScript script =
      shell::evaluate_script(text, file, settings, kBatchSizeFlag, gpus_per_node);
  const std::vector<shell::Invocation> calls = training_calls(script);
  if (calls.empty()) return script;
  const shell::Fields& words = calls.front().words;
  const std::string program = words[index_of_program(words)].text;
  if (shell::has_flag(script.unknowns, joined(words), kBatchSizeFlag) ||
      !shell::is_known(program) || program.size() < 2)
    return script;
  return shell::evaluate_script(text, file, settings, program, gpus_per_node);
}

[[noreturn]] void reject_script(const std::string& file, std::vector<Problem> problems) {
  for (Problem& problem : problems) problem.file = file;
  throw Error(ErrorKind::kInput, std::move(problems));
}

/// Decides whether an ms-swift command runs in one process, and whether it splits the model across
/// GPUs (device_map=auto). ms-swift starts NPROC_PER_NODE processes, or one if that variable is
/// unset, and splits the model if there are at least two visible GPUs per process. If the script
/// sets NPROC_PER_NODE to a value that cannot be evaluated, the process count stays unknown.
void settle_swift_processes(std::string_view script, TrainingCommand& command) {
  if (command.processes_per_node == 0)
    command.is_one_process = !has_code(script, "NPROC_PER_NODE=");
  const std::int64_t processes = command.is_one_process ? 1 : command.processes_per_node;
  if (processes > 0 && command.visible_gpus >= 2 * processes)
    command.arguments.push_back({.name = "device_map",
                                 .values = {"auto"},
                                 .line = command.line,
                                 .written_as = "CUDA_VISIBLE_DEVICES"});
}

/// Throws if a command in the script starts with a flag and has flags that affect the prediction.
/// Such a line was detached from its real command, typically by a missing backslash.
void reject_stray_flags(const shell::EvaluatedScript& script, const std::string& file) {
  for (const shell::Invocation& call : script.invocations)
    if (is_listed(call.words.front().text, "\u2013* \u2014*") ||
        (call.words.front().text.starts_with("--") &&
         std::ranges::any_of(call.words, [](const shell::Field& word) {
           return word.text.starts_with("--") && !is_harmless_argument(shell::flag_name(word.text));
         })))
      reject_script(file, {{.line = call.line,
                            .message = "bash runs " + script.unknowns.shown(call.words[0].text) +
                                       " as a command; the line before it must end with a "
                                       "backslash, and must not be a comment"}});
}

}  // namespace

bool is_swift_program(std::string_view program) {
  return program.starts_with("swift ") ||
         is_listed(program,
                   "*swift/cli/sft.py *swift/cli/pt.py *swift/cli/rlhf.py swift.cli.sft "
                   "swift.cli.pt swift.cli.rlhf");
}

bool starts_fine_tuning(std::string_view text) {
  constexpr std::string_view kSigns[] = {"--per_device_train_batch_size",
                                         "--per-device-train-batch-size",
                                         "--model_name_or_path",
                                         "accelerate launch",
                                         "llamafactory-cli train",
                                         "lmf train",
                                         "axolotl train",
                                         "axolotl.cli.train",
                                         "tune run",
                                         "swift sft",
                                         "swift pt",
                                         "swift rlhf",
                                         "trl sft",
                                         "trl dpo",
                                         "trl grpo",
                                         "trl rloo"};
  return std::ranges::any_of(kSigns, [&](std::string_view sign) { return has_code(text, sign); });
}

bool reaches_training_command(const std::string& text, const std::string& file) {
  return !training_calls(shell::evaluate_script(text, file, {}, kBatchSizeFlag)).empty();
}

TrainingCommand find_training_command(const std::string& text, const std::string& file,
                                      std::map<std::string, std::string>& settings,
                                      std::int64_t gpus_per_node) {
  const auto chosen = settings.extract("command");
  const shell::EvaluatedScript script = evaluated_for_training(text, file, settings, gpus_per_node);
  std::map<std::string, std::string> replaced;
  for (const std::string& name : script.unread_names)
    replaced[key_of_flag(name)] = settings.at(name);
  settings = std::move(replaced);
  reject_stray_flags(script, file);

  struct Candidate {
    TrainingCommand command;
    std::string identity;
    std::vector<Problem> problems;
  };
  constexpr std::size_t kMaxCandidates = 100;
  std::vector<Candidate> runs;
  for (const shell::Invocation& call : training_calls(script)) {
    Candidate run;
    run.command = TrainingCallReader(call, script, file).read(settings, run.problems);
    run.identity = identity_of(run.command);
    if (std::ranges::find(runs, run.identity, &Candidate::identity) != runs.end()) continue;
    runs.push_back(std::move(run));
    if (runs.size() == kMaxCandidates) break;
  }
  if (runs.empty())
    reject_script(file,
                  {{.line = script.exit_line,
                    .message = script.exit_line != 0
                                   ? "the script exits here, before any training; give its "
                                     "arguments with --set 1=VALUE"
                                   : "no command here starts a program with the Trainer's "
                                     "arguments; import the run's configuration or its output "
                                     "folder instead. " +
                                         std::string(kCaptureAdvice),
                    .related = {"--set"}}});
  const std::size_t number = chosen ? number_of<std::size_t>(chosen.mapped()).value_or(0) : 1;
  if (number < 1 || number > runs.size())
    throw Error(ErrorKind::kUsage, "--set command=" + chosen.mapped() + " must be from 1 to " +
                                       std::to_string(runs.size()) + ", the runs of " + file);
  Candidate& run = runs[number - 1];
  if (!run.problems.empty()) reject_script(file, std::move(run.problems));
  if (run.command.program.starts_with("swift ")) settle_swift_processes(text, run.command);
  std::vector<Note>& assumed = run.command.assumed;
  assumed.insert(assumed.begin(), script.assumed.begin(), script.assumed.end());
  if (runs.size() > 1)
    assumed.push_back(assumption_note(
        "selected_run",
        "of the " + std::to_string(runs.size()) +
            " different runs that the script may start, this is number " + std::to_string(number) +
            ", in line " + std::to_string(run.command.line) + "; --set command=N selects another",
        {{"run", std::to_string(number)}, {"line", std::to_string(run.command.line)}}, "--set"));
  return std::move(run.command);
}

}  // namespace stepcast
