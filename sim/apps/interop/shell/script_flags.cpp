#include "sim/apps/interop/shell/script_flags.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <utility>

#include "sim/apps/interop/settings/settings.h"
#include "sim/apps/interop/shell/script.h"
#include "sim/apps/interop/shell/slurm.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

using shell::CommandFlags;
using shell::EvaluatedScript;
using shell::Field;
using shell::Invocation;

/// The environment variables that change the imported run.
constexpr std::string_view kVariablesOfRun = "NVTE_F*_ATTN XLA_USE_BF16";

bool sets_flag(const std::string& name) { return name.find('-') != std::string::npos; }

[[noreturn]] void reject_setting(const std::string& name, const std::string& why) {
  throw Error(ErrorKind::kUsage,
              "--set " + name + " has no effect: " + why +
                  "; to set a flag, spell it with dashes, as in --set seq-length=4096",
              {"--set"});
}

bool has_word(const Invocation& call, std::string_view names) {
  return std::ranges::any_of(
      call.words, [&](const Field& word) { return is_listed(shell::base_name(word.text), names); });
}

/// Adds the counts that the launcher states to the command's flags, as --nnodes, --nproc-per-node
/// and --world-size. Defaults are omitted, because the schedulers of large jobs often replace them.
CommandFlags with_counts(CommandFlags command, int line) {
  shell::ProcessLaunch& launch = command.launch;
  const std::vector<Problem> problems = launch.problems();
  command.gpu_problems.insert(command.gpu_problems.begin(), problems.begin(), problems.end());
  // Accelerate's file, which only fine-tuning imports read, may select a single process.
  if (!launch.errors.empty() || FlagList("", launch.options).has("config_file")) return command;
  if (launch.kind == shell::LauncherKind::kAccelerate && launch.nodes.is_default())
    launch.nodes.source = launch.processes.source;
  for (const auto& [name, count] :
       {std::pair("--world-size", launch.processes), std::pair("--nproc-per-node", launch.per_node),
        std::pair("--nnodes", launch.nodes)})
    if (count.is_stated() && count.value > 0)
      command.flags.insert(command.flags.begin(),
                           {.name = name, .values = {std::to_string(count.value)}, .line = line});
    else if (count.is_stated())
      command.gpu_problems.push_back(
          {.line = line, .message = std::string(name) + " is not a fixed number"});
  return command;
}

/// Adds the text of the file of --deepspeed-config to `flags`, if it is known.
void add_deepspeed_file(const Invocation& call, FlagList& flags) {
  const Flag* const flag = flags.peek("--deepspeed-config");
  if (flag == nullptr || flag->values.empty()) return;
  const std::string& name = flag->values.front();
  const std::optional<NamedFile> file = call.exact_file(name);
  if (!file || !file->why_unknown.empty()) return;
  flags.config_files[name] = file->text;
  if (name.starts_with('/') || call.files.folder.empty() || call.files.follows_cd ||
      call.files.changed(name))
    return;
  const bool is_beside =
      file->path == (std::filesystem::path(call.files.folder) / name).lexically_normal();
  flags.assumed.push_back(assumption_note(
      is_beside ? "file_beside_script" : "configuration_file",
      name + " is the file " + (is_beside ? "beside the script" : file->path), {{"file", name}}));
}

/// Finds the training command among the commands of a script.
class TrainingCommandFinder {
 public:
  TrainingCommandFinder(EvaluatedScript& script, const FlagRules& rules)
      : script_(script), rules_(rules) {}

  /// Returns the invocations that may be the training command. If there are none, adds the reason
  /// to `problems`.
  std::vector<Invocation> find(std::vector<Problem>& problems) {
    std::vector<Invocation> found = among(script_.invocations);
    if (!found.empty()) return with_stray_flags(std::move(found), problems);
    // No command literally contains `rules_.marker`, the flag that every training command has.
    // Consider Python and launcher commands with words that could not be evaluated, since those
    // words may expand to the training flags.
    for (const Invocation& call : script_.invocations)
      if ((has_word(call, "torchrun deepspeed *.py") ||
           !shell::is_known(shell::base_name(call.words[0].text))) &&
          !read(call).problems.empty())
        found.push_back(call);
    if (found.empty() && script_.unread.empty()) {
      found = among(script_.printed);
      if (!found.empty())
        script_.assumed.push_back(assumption_note("printed_command",
                                                  "the command that line " +
                                                      std::to_string(found[0].line) +
                                                      " prints is the one that runs",
                                                  {{"line", std::to_string(found[0].line)}}));
      else if (script_.exit_line == 0)
        found = defined_flags(problems);
    }
    if (!found.empty() || !problems.empty()) return found;
    if (script_.exit_line != 0) {
      const std::string printed = script_.unknowns.shown(script_.exit_message);
      problems.push_back({.line = script_.exit_line,
                          .message = "the script exits here, before any training" +
                                     (printed.empty() ? "" : ", with \"" + printed + '"')});
    }
    problems.push_back({.message = "no command here has " + rules_.marker});
    for (const Invocation& call : script_.invocations)
      for (const Field& word : call.words)
        if (const std::string flag = shell::flag_name(word.text);
            is_listed(flag, "--model-name --model-name-or-path --model-config --yaml-cfg"))
          problems.push_back(
              {.line = word.line,
               .message =
                   flag +
                   " makes the program look up the model's sizes, so the script lacks them"});
    for (const Field& file : script_.unread)
      problems.push_back({.line = file.line,
                          .message = file.text + " cannot be read; it may have the command, or "
                                                 "replace the flags that are set before it"});
    return {};
  }

  CommandFlags read(const Invocation& call, std::size_t set_flags = 0) const {
    return with_counts(shell::read_command(call, script_.unknowns, rules_, set_flags), call.line);
  }

 private:
  static bool is_stray(const Invocation& call) { return call.words[0].text.starts_with("--"); }
  bool has_marker(const shell::Fields& words) const {
    return shell::has_flag(script_.unknowns, joined(words), rules_.marker);
  }

  std::vector<Invocation> among(const std::vector<Invocation>& calls) const {
    std::vector<Invocation> found;
    for (const Invocation& call : calls)
      if (has_marker(call.words) ||
          (has_word(call, "pretrain*.py") && has_word(call, "torchrun deepspeed python*") &&
           !read(call).problems.empty()))
        found.push_back(call);
    return found;
  }

  /// Handles script lines that begin with a flag instead of a command. If the file is a bare list
  /// of flags, returns them joined into one command. Otherwise the previous line lacks a backslash:
  /// if the lost flags affect the run, adds a problem and returns no commands. In all other cases,
  /// returns the commands `found` unchanged.
  std::vector<Invocation> with_stray_flags(std::vector<Invocation> found,
                                           std::vector<Problem>& problems) const {
    const std::vector<Invocation>& calls = script_.invocations;
    if (is_stray(calls.front()) && !has_word(found.front(), "torchrun deepspeed python*")) {
      Invocation list{.line = calls.front().line};
      for (const Invocation& call : calls)
        list.words.insert(list.words.end(), call.words.begin(), call.words.end());
      return {list};
    }
    for (const Invocation& call : calls) {
      if (!is_stray(call)) continue;
      const std::vector<Flag> flags = read(call).flags;
      if (std::ranges::all_of(flags, rules_.is_harmless, &Flag::name)) continue;
      problems.push_back(
          {.line = call.line,
           .message = "bash runs " + script_.unknowns.shown(call.words[0].text) +
                      " as a command; the line before it must end with a backslash"});
      return {};
    }
    return found;
  }

  /// Handles a script that only stores its flags in a variable and starts no Python program.
  /// Returns the contents of that variable as a command, or nothing if the script is not of this
  /// kind.
  std::vector<Invocation> defined_flags(std::vector<Problem>& problems) {
    const auto& variables = script_.flag_variables;
    const auto size_of = [&](const auto& entry) {
      return has_marker(entry.second) ? entry.second.size() : 0;
    };
    const auto largest = std::ranges::max_element(variables, {}, size_of);
    if (largest == variables.end() || size_of(*largest) == 0 ||
        std::ranges::any_of(script_.invocations,
                            [](const Invocation& call) { return has_word(call, "*.py"); }))
      return {};
    const std::string all = joined(largest->second);
    for (const auto& [name, words] : variables)
      if (all.find(joined(words)) == std::string::npos)
        problems.push_back({.message = "no command uses the flags in " + largest->first + " and " +
                                       name + ", so it is unknown which of them apply"});
    script_.assumed.push_back(
        assumption_note("unused_flags_variable",
                        largest->first + ", which no command uses, has all flags of the run",
                        {{"variable", largest->first}}));
    return {{.words = largest->second, .environment = script_.exports}};
  }

  EvaluatedScript& script_;
  const FlagRules& rules_;
};

/// Returns the settings of a DeepSpeed file without its hyperparameters and its logging, or the
/// whole `text` if it cannot be parsed.
std::string deepspeed_identity(const std::string& text) {
  constexpr std::string_view kBesideStep =
      "optimizer.params.* scheduler.* gradient_clipping fp16.*scale* steps_per_print tensorboard.* "
      "wandb.* comet.* csv_monitor.* flops_profiler.*";
  try {
    const FlagList settings = read_settings(text, "deepspeed.json", {});
    std::string identity;
    for (const Flag& flag : settings.all())
      if (!is_listed(flag.name, kBesideStep))
        for (const std::string& value : flag.values) identity += '\n' + flag.name + '=' + value;
    return identity;
  } catch (const Error&) {
    return text;
  }
}

/// Returns a key for comparing commands. Two commands have equal keys if they describe the same
/// run.
std::string run_identity(const FlagList& flags, const FlagRules& rules) {
  std::string identity;
  for (const Flag& flag : flags.all()) {
    if (rules.is_harmless(flag.name)) continue;
    identity += '\n' + flag.name;
    if (!rules.takes_any_value(flag.name))
      for (const std::string& value : flag.values) identity += ' ' + value;
  }
  for (const auto& [name, text] : flags.config_files) identity += deepspeed_identity(text);
  for (const auto& [name, value] : flags.environment)
    if (is_listed(name, kVariablesOfRun)) identity += '\n' + name + '=' + value;
  return identity + (flags.gpu_problems.empty() ? "" : "?");
}

/// Returns the command's flags, followed by the flags from --set. `may_have_nodes` is true if the
/// rest of the script, such as its #SBATCH lines, suggests a multi-node run. If such a run has no
/// --nnodes, the result's `gpu_problems` reports that the number of nodes is missing.
FlagList flag_list_of(CommandFlags command, const std::string& file, bool may_have_nodes,
                      const std::map<std::string, std::string>& variables) {
  std::vector<Flag> all = with_set_flags(std::move(command.flags), variables);
  const auto per_node = std::ranges::find(all, "--nproc-per-node", &Flag::name);
  const bool lacks_nodes = per_node != all.end() && command.gpu_problems.empty() &&
                           std::ranges::find(all, "--nnodes", &Flag::name) == all.end();
  if (lacks_nodes && (may_have_nodes || command.launch.may_have_nodes))
    command.gpu_problems.push_back(
        {.line = per_node->line, .message = "the launcher is not given the number of nodes"});
  FlagList flags(file, std::move(all));
  flags.assumed = std::move(command.stray_words);
  flags.gpu_problems = std::move(command.gpu_problems);
  for (Problem& problem : flags.gpu_problems) problem.file = file;
  return flags;
}

/// Returns the flags of a command that could not be fully evaluated. Each unknown value is replaced
/// with 0, so that it enables no feature, and an unknown program name is omitted.
FlagList flags_with_known_values(const CommandFlags& command, const std::string& file) {
  const auto is_unknown = [](std::string_view value) {
    return value.find('$') != std::string_view::npos;
  };
  std::vector<Flag> flags;
  for (Flag flag : command.flags) {
    if (flag.name == kProgramFlag) {
      if (is_unknown(shell::base_name(flag.values.front()))) continue;
    } else if (std::ranges::any_of(flag.values, is_unknown)) {
      flag.values = {"0"};
    }
    flags.push_back(std::move(flag));
  }
  return {file, std::move(flags)};
}

/// Checks whether every command in `calls` is a kind of run that cannot be imported, such as
/// inference. If so, returns the error for the first command. Otherwise returns nullopt.
std::optional<Error> error_of_other_runs(const std::vector<Invocation>& calls,
                                         const EvaluatedScript& script, const FlagRules& rules,
                                         const std::string& file) {
  std::optional<Error> first;
  for (const Invocation& call : calls) {
    const CommandFlags command = shell::read_command(call, script.unknowns, rules);
    FlagList known = flags_with_known_values(command, file);
    try {
      rules.reject_other_runs(known, !command.may_hide_flags);
      return std::nullopt;
    } catch (const Error& error) {
      if (!first) first = error;
    }
  }
  return first;
}

/// Returns the variables that the script `text` assigns (NAME=) but never expands ($NAME or
/// ${NAME}).
std::set<std::string> names_only_assigned(std::string_view text) {
  std::set<std::string> assigned, expanded;
  for (std::size_t begin = 0, end = 0; begin < text.size(); begin = ++end) {
    while (end < text.size() && shell::is_name_letter(text[end])) ++end;
    const std::string_view before = text.substr(0, begin), name = text.substr(begin, end - begin);
    if (before.ends_with("$") || before.ends_with("${"))
      expanded.emplace(name);
    else if (text.substr(end).starts_with('='))
      assigned.emplace(name);
  }
  std::erase_if(assigned, [&](const std::string& name) { return expanded.contains(name); });
  return assigned;
}

/// The result of evaluating a script: its training command, or the problems that prevent the
/// import.
struct ScriptReading {
  EvaluatedScript script = {};
  FlagList flags = {"", {}};
  std::vector<Problem> problems = {};
  /// The candidate commands. If there are no problems, the last one is the training command.
  std::vector<Invocation> calls = {};
};

/// Returns the flags of `call`, with its environment, its DeepSpeed file and the GPUs of srun.
FlagList flags_of_call(const CommandFlags& command, const Invocation& call,
                       const EvaluatedScript& script, const std::string& file) {
  FlagList flags = flag_list_of(command, file, script.may_have_nodes, {});
  flags.environment = call.environment;
  for (const auto& [name, value] : call.unknown_environment)
    if (is_listed(name, kVariablesOfRun))
      flags.assumed.push_back(assumption_note(
          "unset_variables", name + ", whose value is unknown, is not set", {{"variables", name}}));
  add_deepspeed_file(call, flags);
  shell::add_slurm_gpus(
      command.launch.kind == shell::LauncherKind::kNone && !command.launch.nodes.is_stated(),
      flags);
  return flags;
}

Problem second_command(const Invocation& first, const Invocation& second,
                       const EvaluatedScript& script, const FlagRules& rules) {
  const auto causes = script.unknowns.in(first.condition + second.condition);
  Problem problem{
      .line = second.line,
      .message = "several commands have " + rules.marker + ": this one differs from " +
                 (second.line == first.line ? "its earlier call"
                                            : "that of line " + std::to_string(first.line)) +
                 (causes.empty() ? "; keep only the one to import"
                                 : ". Which one runs is unknown: " + causes[0]->reason)};
  if (!causes.empty() && !causes[0]->setting.empty()) {
    problem.message += "; add --set " + causes[0]->setting + "=VALUE";
    problem.related = {"--set"};
  }
  return problem;
}

ScriptReading read_script(const std::string& text, const std::string& file, const FlagRules& rules,
                          const std::map<std::string, std::string>& variables) {
  std::map<std::string, std::string> given = variables;
  std::erase_if(given, [](const auto& entry) { return sets_flag(entry.first); });
  ScriptReading reading;
  try {
    reading.script = shell::evaluate_script(text, file, given, rules.marker);
  } catch (const Error& error) {
    return {.problems = error.problems()};
  }
  TrainingCommandFinder finder(reading.script, rules);
  std::vector<Invocation>& calls = reading.calls = finder.find(reading.problems);
  for (Invocation& call : calls)
    for (const Flag& flag : with_set_flags({}, variables))
      call.words.push_back({.text = flag.name + "=" + shell::plain_script(flag.values[0])});
  for (std::size_t i = 0; i < calls.size() && reading.problems.empty(); ++i) {
    const CommandFlags command = finder.read(calls[i], variables.size() - given.size());
    reading.problems = command.problems;
    FlagList flags = flags_of_call(command, calls[i], reading.script, file);
    if (i > 0 && run_identity(flags, rules) != run_identity(reading.flags, rules))
      reading.problems.push_back(second_command(calls[0], calls[i], reading.script, rules));
    reading.flags = std::move(flags);
  }
  return reading;
}

}  // namespace

FlagList read_script_flags(const std::string& text, const std::string& file, const FlagRules& rules,
                           const std::map<std::string, std::string>& variables,
                           const std::string& advice) {
  auto [script, flags, problems, calls] = read_script(text, file, rules, variables);
  if (!problems.empty()) {
    // If there is no training command, check the script's other Python commands instead. They may
    // show that it is an unsupported kind of run, such as inference.
    const bool has_command = !calls.empty();
    if (!has_command)
      std::ranges::copy_if(script.invocations, std::back_inserter(calls),
                           [](const Invocation& call) { return has_word(call, "*.py"); });
    // If the script is an unsupported kind of run, report that before any unknown variables.
    // Otherwise the user would supply their values only to learn that the run cannot be imported.
    if (const std::optional<Error> other = error_of_other_runs(calls, script, rules, file)) {
      const bool is_unsupported = other->kind() == ErrorKind::kUnsupported;
      if (has_command && is_unsupported) throw Error(*other);
      if (has_command || is_unsupported)
        problems.insert(problems.begin(), other->problems().begin(), other->problems().end());
    }
    // An Error prints at most 20 lines, so leave room for the advice.
    constexpr std::size_t kMaxProblems = 18;
    if (problems.size() > kMaxProblems) problems.resize(kMaxProblems);
    for (Problem& problem : problems)
      if (problem.file.empty()) problem.file = file;
    problems.push_back({.message = advice});
    throw Error(ErrorKind::kInput, std::move(problems));
  }
  if (!script.unread_names.empty())
    reject_setting(script.unread_names.front(), file + " never reads it");
  flags.assumed.insert(flags.assumed.begin(), script.assumed.begin(), script.assumed.end());
  for (const std::string& name : names_only_assigned(text))
    if (flags.environment.contains(name)) flags.exported_for_programs.insert(name);
  for (const auto& entry : variables) {
    if (sets_flag(entry.first)) continue;
    std::map<std::string, std::string> others = variables;
    others.erase(entry.first);
    const ScriptReading without = read_script(text, file, rules, others);
    if (without.problems.empty() &&
        run_identity(without.flags, rules) == run_identity(flags, rules))
      leave_out_beside_step(flags.left_out,
                            "--set " + entry.first + ": the run is the same without it");
  }
  return flags;
}

FlagList read_command_flags(const std::vector<std::string>& words, const std::string& file,
                            const FlagRules& rules,
                            const std::map<std::string, std::string>& variables) {
  require_only_flags(variables);
  Invocation call;
  for (const std::string& word : words) call.words.push_back({.text = shell::plain_script(word)});
  CommandFlags command = with_counts(shell::read_command(call, {}, rules), 0);
  for (Problem& problem : command.problems) problem.file = file;
  if (!command.problems.empty()) throw Error(ErrorKind::kInput, std::move(command.problems));
  FlagList flags = flag_list_of(std::move(command), file, /*may_have_nodes=*/false, variables);
  add_deepspeed_file(call, flags);
  return flags;
}

void require_only_flags(const std::map<std::string, std::string>& variables) {
  for (const auto& entry : variables)
    if (!sets_flag(entry.first)) reject_setting(entry.first, "only a script has variables");
}

}  // namespace stepcast
