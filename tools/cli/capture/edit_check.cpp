#include "tools/cli/capture/edit_check.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <iterator>

#include "sim/base/answer/figures.h"
#include "sim/base/file_io.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_document.h"
#include "sim/base/process/program_output.h"
#include "sim/base/words.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recapture.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/abort.h"
#include "tools/cli/common/answer.h"

namespace stepcast::cli {
namespace {

namespace fs = std::filesystem;

/// The variables from which tools/python/stepcast_capture/edited_sources.py reads the changes.
constexpr std::string_view kHunksVariable = "STEPCAST_EDITED_LINES",
                           kInMemoryVariable = "STEPCAST_CHANGES_IN_MEMORY";

/// Returns the real path of a file as the record names it. That name starts at the folder in which
/// the script was at the time, so it is matched against the files that the capture has read.
std::string real_path(const std::string& name, const CaptureRecipe& recipe) {
  std::vector<fs::path> found;
  const fs::path direct = (fs::path(recipe.command.folder) / name).lexically_normal();
  for (const auto& [path, signature] : recipe.inputs.value_or(ScriptInputs{}))
    if (path.ends_with("/" + name) && !is_installed_file(path)) found.emplace_back(path);
  if (found.empty() || std::ranges::count(found, direct) > 0) found = {direct};
  std::error_code failed;
  const fs::path real = fs::canonical(found.front(), failed);
  if (failed || found.size() > 1)
    throw Error(ErrorKind::kUnsupported,
                name + (failed ? " is not one of your files" : " names several of your files"));
  return real;
}

Figures hunk_figures(const PatchHunk& hunk) {
  return {{"file", hunk.file}, {"line", hunk.line}, {"removed", hunk.removed}, {"text", hunk.text}};
}

std::vector<Figures> script_change_figures(const ScriptPatch& patch,
                                           const std::vector<ScriptChange>& changes) {
  const auto line_of = [](const SourceLocation& source) {
    return number_of<std::int64_t>(source.line).value_or(0);
  };
  return list_of(changes, [&](const ScriptChange& change) {
    return Figures{
        {"action", change.action},
        {"file", change.lines.empty() ? Datum() : patch.paths.at(change.lines.front().file)},
        {"lines", list_of(change.lines, line_of)},
        {"arguments", change.arguments}};
  });
}

/// Returns the request that tools/python/stepcast_capture/edits/patch.py reads.
std::string request_for(const ScriptPatch& patch, const std::vector<ScriptChange>& changes,
                        std::string_view rule, const CaptureRecipe& recipe) {
  std::vector<std::string> files;
  for (const auto& [path, signature] : recipe.inputs.value_or(ScriptInputs{}))
    if (path.ends_with(".py") && !is_installed_file(path)) files.push_back(path);
  return json_line(Figures{{"folder", recipe.command.folder},
                           {"rule", rule},
                           {"files", files},
                           {"hunks", list_of(patch.hunks, hunk_figures)},
                           {"changes", script_change_figures(patch, changes)}});
}

/// Adds `changes` to the diff, and looks for the script's own switch for `rule`.
void change_sources(ScriptPatch& patch, const std::vector<ScriptChange>& changes,
                    std::string_view rule, const CaptureRecipe& recipe, const Library& library) {
  const ProgramOutput output =
      run_program({recipe.python, "-I", "-S", "-B", recorder_file("edits/__main__.py", library)},
                  request_for(patch, changes, rule, recipe));
  abort_if_interrupted();
  if (output.code != 0)
    throw Error(ErrorKind::kUnsupported, recipe.python + " could not edit a copy of the source");
  const JsonValue answer = parse_json(output.text, "the patch").root();
  if (const auto reason = answer.member("reason")) {
    if (changes.empty()) return;  // An edit in memory needs no source that can be patched.
    throw Error(ErrorKind::kUnsupported, *reason->as_string());
  }
  patch.diff = *answer.member("diff")->as_string();
  patch.folder = *answer.member("folder")->as_string();
  patch.last = {.comparing_hunks = *answer.member("comparing_hunks")->as_string(),
                .flag = *answer.member("flag")->as_string(),
                .own_switch = *answer.member("switch")->as_string()};
  patch.hunks.clear();
  for (const JsonValue& hunk : answer.member("hunks")->elements())
    patch.hunks.push_back({*hunk.member("file")->as_string(), *hunk.member("line")->as_integer(),
                           *hunk.member("removed")->as_integer(),
                           *hunk.member("text")->as_string()});
}

ScriptPatch with_edit(ScriptPatch patch, const Edit& edit, const CaptureRecipe& recipe,
                      const Library& library) {
  patch.last = {};
  std::vector<ScriptChange> computed, others;
  for (const ScriptChange& change : edit.changes) {
    if (!change.lines.empty())
      patch.paths.try_emplace(change.lines.front().file,
                              real_path(change.lines.front().file, recipe));
    (change.action == kFuseAttention || change.action == kUseForeach ? computed : others)
        .push_back(change);
  }
  change_sources(patch, computed, edit.rule, recipe, library);
  if (!patch.last.flag.empty()) others = {{kSetArgument, {}, {patch.last.flag, "on"}}};
  // A flag that compiles or changes the precision has the risks of the same edit in the source.
  const bool is_harmless = edit.numerics == Numerics::kSame && edit.caveat.empty();
  patch.last.is_offered = !computed.empty();
  for (ScriptChange& change : others) {
    if (change.action == kSetArgument || change.action == kSetVariable) {
      (change.action == kSetVariable ? patch.variables
       : is_harmless                 ? patch.arguments
                                     : patch.unoffered.arguments)
          .emplace_back(change.arguments.at(0), change.arguments.at(1));
      patch.last.is_offered = is_harmless;
      continue;
    }
    for (SourceLocation& line : change.lines) line = patch.original(std::move(line));
    patch.unoffered.in_memory.push_back(std::move(change));
  }
  std::fprintf(stderr, "explain: checking %s\n", edit.change.c_str());
  return patch;
}

CaptureRecipe patched(CaptureRecipe recipe, const ScriptPatch& patch) {
  const std::string& comparing = patch.last.comparing_hunks;
  recipe.command.variables.push_back(
      std::string(kHunksVariable) + "=" +
      (comparing.empty() ? json_line(list_of(patch.hunks, hunk_figures)) : comparing));
  recipe.command.variables.push_back(
      std::string(kInMemoryVariable) + "=" +
      json_line(script_change_figures(patch, patch.unoffered.in_memory)));
  for (const auto& [name, value] : patch.variables)
    recipe.command.variables.push_back(name + "=" + value);
  return recipe;
}

/// Writes the patch under the first name that is free or already has it. A file with other contents
/// stays, since the user may have edited it, or may need it to revert the patch.
void save_diff(ScriptPatch& patch, const std::string& stem) {
  const auto holds_other = [&](const std::string& name) {
    const InputGuard not_an_input;
    return fs::exists(fs::symlink_status(name)) &&
           !(fs::is_regular_file(name) && fs::file_size(name) == patch.diff.size() &&
             read_text_file(name, patch.diff.size()) == patch.diff);
  };
  patch.file = stem + ".patch";
  for (int number = 2; holds_other(patch.file); ++number)
    patch.file = stem + "-" + std::to_string(number) + ".patch";
  if (!fs::exists(patch.file)) write_text_file_atomically(patch.file, patch.diff);
  if (std::error_code gone; fs::equivalent(patch.folder, ".", gone))
    patch.apply_command = {"git apply", pasteable(patch.file)};
  else
    patch.apply_command = {"git -C", pasteable(patch.folder), "apply",
                           pasteable(fs::absolute(patch.file))};
}

std::vector<std::string> patch_files_in(const fs::path& folder) {
  std::vector<std::string> files;
  std::error_code absent;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder, absent))
    if (entry.path().extension() == ".patch") files.push_back(entry.path());
  std::ranges::sort(files);
  return files;
}

}  // namespace

ScriptPatcher script_patcher(const Scenario& captured, const Library& library) {
  const RecordOrigin& origin = captured.recorded->origin;
  const auto recipe = remembered_recipe(origin.file);
  if (!recipe)
    throw Error(ErrorKind::kUsage,
                "--check runs the script again, but " + origin.file +
                    " was not captured by this user on this machine, so its command is not known; "
                    "capture it here first, or remove --check");
  return {
      .add = [&, recipe](const ScriptPatch& earlier,
                         const Edit& edit) { return with_edit(earlier, edit, *recipe, library); },
      .capture =
          [&, recipe](const ScriptPatch& patch) {
            ScriptArguments arguments = patch.arguments;
            std::ranges::copy(patch.unoffered.arguments, std::back_inserter(arguments));
            return captured_again(origin.file, patched(*recipe, patch), captured.topology,
                                  origin.ranks, arguments, library);
          },
      .save =
          [&](ScriptPatch& patch, const std::string& name) {
            save_diff(patch, captures_folder(origin.file) / name);
          },
      .saved_files = [&] { return patch_files_in(captures_folder(origin.file)); }};
}

}  // namespace stepcast::cli
