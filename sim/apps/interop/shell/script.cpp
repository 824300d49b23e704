#include "sim/apps/interop/shell/script.h"

#include <algorithm>
#include <utility>

#include "sim/apps/interop/shell/interpreter.h"
#include "sim/apps/interop/shell/slurm.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

bool has_wanted_flag(const EvaluatedScript& script, const std::string& wanted) {
  return std::ranges::any_of(script.invocations, [&](const Invocation& invocation) {
    return has_flag(script.unknowns, joined(invocation.words), wanted);
  });
}

bool requests_job_array(const std::string& line) {
  return line.starts_with("#SBATCH") &&
         std::ranges::any_of(
             split_at(line.substr(0, line.find('#', 1)), kBlanks),
             [](const std::string& word) { return is_listed(word, "-a* --array*"); });
}

std::vector<Note> assumptions(const Environment& environment) {
  std::vector<Note> notes;
  std::string names;
  bool has_arguments = false;
  for (const std::string& name : environment.assumed_unset)
    if (is_name(name))
      names += (names.empty() ? "" : ", ") + name;
    else
      has_arguments = true;
  if (!names.empty())
    notes.push_back(assumption_note("unset_variables",
                                    "the environment does not set " + names + " (--set NAME=VALUE)",
                                    {{"variables", names}}, "--set"));
  if (has_arguments)
    notes.push_back(assumption_note("no_script_arguments",
                                    "the script gets no further arguments (--set 1=VALUE)", {},
                                    "--set"));
  for (const auto& [name, line] : environment.replaced_lines)
    notes.push_back(
        assumption_note("replaced_variable",
                        "--set " + name + " replaces the value of line " + std::to_string(line),
                        {{"variables", name}, {"line", std::to_string(line)}}));
  return notes;
}

}  // namespace

std::string Invocation::variable(const std::string& name) const {
  for (const auto* variables : {&environment, &unknown_environment})
    if (variables->contains(name)) return variables->at(name);
  return "";
}

std::optional<NamedFile> Invocation::exact_file(const std::string& name) const {
  NamedFiles in_folder = files;
  in_folder.follows_cd = true;
  std::optional<NamedFile> file = in_folder.find(name, "");
  // Without `cd`, the script may be started in another folder, such as the project's root.
  if ((!file || file->is_substitute) && !files.follows_cd && !files.folder.empty())
    file = files.find(name, files.folder + "/script");
  return file && !file->is_substitute ? file : std::nullopt;
}

std::string plain_script(std::string_view text) {
  std::string plain;
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  for (const char letter : text)
    if (letter != '\r') plain += static_cast<unsigned char>(letter) <= kMarkerEnd ? '?' : letter;
  return plain;
}

void Interpreter::set_slurm_variables(const std::string& text, const std::string& options) {
  std::map<std::string, std::string> slurm = job_variables(
      text, options, environment_.unknown("", "", "the job has no fixed number of nodes"));
  result_.may_have_nodes |= (slurm.contains("SLURM_NNODES") && slurm.at("SLURM_NNODES") != "1") ||
                            text.find("PET_NNODES") != std::string::npos;
  if (is_slurm_script(text))
    for (const char* name : {"SLURM_NNODES", "SLURM_JOB_NUM_NODES"})
      slurm.emplace(name, environment_.unknown("", "", "no #SBATCH line has the number of nodes"));
  for (const auto& [name, value] : slurm)
    if (!environment_.caller.given.contains(name))
      state().variables[name] = {.values = {{.text = value}}, .is_exported = true};
}

void Interpreter::run_main(const std::string& text) {
  set_slurm_variables(text);
  Landing exited;
  scope_.exited = &exited;
  run_text(text, 0);
  if (state().is_reached) result_.exit_line = 0;
  // Merge the variables of the execution paths that exited early into the final state. Restore
  // `assumed_unset` afterward: a variable that is unset only because a path exited before assigning
  // it must not be reported as an assumption about the user's environment.
  std::set<std::string> assumed_unset = environment_.assumed_unset;
  land(exited);
  environment_.assumed_unset = std::move(assumed_unset);
  for (const std::string& name : environment_.flag_variables) {
    const auto found = state().variables.find(name);
    if (found == state().variables.end()) continue;
    Fields words;
    for (const Field& field : found->second.values)
      split({{.kind = Piece::Kind::kExpanded, .text = field.text}}, field.line, words);
    if (result_.unknowns.has_flags(joined(words))) result_.flag_variables[name] = std::move(words);
  }
  result_.exports = environment_.known_exports();
  std::ranges::move(assumptions(environment_), std::back_inserter(result_.assumed));
  for (const auto& entry : environment_.caller.given)
    if (!environment_.given_and_read.contains(entry.first))
      result_.unread_names.push_back(entry.first);
  if (!has_wanted_flag(result_, wanted_)) read_printed_commands();
}

void Interpreter::read_printed_commands() {
  std::swap(result_.invocations, result_.printed);
  for (const Field& text : std::exchange(printed_, {})) {
    budget_.line = text.line;
    run_child({}, text.text, {});
  }
  std::swap(result_.invocations, result_.printed);
}

bool has_flag(const Unknowns& unknowns, std::string_view text, const std::string& flag) {
  std::string other = flag;
  std::replace(other.begin() + 2, other.end(), '-', '_');
  std::vector<std::string_view> texts = {text};
  for (std::set<const Unknown*> seen; !texts.empty();) {
    const std::string_view next = texts.back();
    texts.pop_back();
    for (const std::string& word : split_at(next, " \t\n="))
      if (word == flag || word == other) return true;
    for (const Unknown* unknown : unknowns.in(next))
      if (unknown->has_flags && seen.insert(unknown).second)
        texts.insert(texts.end(), unknown->alternatives.begin(), unknown->alternatives.end());
  }
  return false;
}

EvaluatedScript evaluate_script(const std::string& text, const std::string& file,
                                const std::map<std::string, std::string>& given,
                                const std::string& wanted, std::int64_t gpus_per_node) {
  const std::string script = plain_script(text);
  Caller caller{.gpus_per_node = gpus_per_node,
                .is_job_array = std::ranges::any_of(split_at(script, "\n"), requests_job_array),
                .is_slurm = is_slurm_script(script)};
  for (const auto& [name, value] : given) caller.given[name] = plain_script(value);
  Budget budget(file);
  while (true) {
    EvaluatedScript result;
    Interpreter interpreter(caller, file, wanted, budget, result);
    interpreter.run_main(script);
    // If the script demands a variable that was assumed unset, or exited early after testing one,
    // evaluate it again with that variable set to an unknown value.
    const Environment& environment = interpreter.environment();
    const std::size_t count = caller.required.size();
    for (const std::string& name : environment.demanded)
      if (environment.assumed_unset.contains(name)) caller.required.insert(name);
    if (result.exit_line != 0 && !has_wanted_flag(result, wanted))
      caller.required.insert(environment.last_tested);
    if (caller.required.size() == count) return result;
  }
}

}  // namespace stepcast::shell
