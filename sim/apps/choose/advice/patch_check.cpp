#include "sim/apps/choose/advice/patch_check.h"

#include <algorithm>
#include <utility>

#include "sim/apps/choose/advice/same_training.h"
#include "sim/base/error.h"

namespace stepcast::advice {
namespace {

/// The recorder gives this warning if, for example, compiled code computes a size.
constexpr std::string_view kGuessedValueCode = "guessed_value";

/// Returns the message of `error` without the traceback that may follow it.
std::string first_line(const Error& error) {
  const std::string_view message = error.what();
  std::string line(message.substr(0, message.find('\n')));
  if (line.ends_with('.')) line.pop_back();
  return line;
}

std::string difference_between(const EditedScript& before, const EditedScript& after,
                               const Edit& edit) {
  if (before.ranks().size() != after.ranks().size()) return "it has other pipeline stages";
  for (std::size_t i = 0; i < before.ranks().size(); ++i)
    if (std::string difference = difference_in_training(
            before.ranks()[i].rank(), after.ranks()[i].rank(), edit.changes_collectives);
        !difference.empty())
      return difference;
  return "";
}

}  // namespace

CheckedEdit PatchCheck::check(const EditedScript& script, const Edit& edit) const {
  CheckedEdit checked;
  try {
    checked.patch = patcher_.add(patch_, edit);
  } catch (const Error& error) {
    return {.reason = first_line(error)};
  }
  try {
    ScriptPatch all = checked.patch;
    if (all.last.is_offered) {  // The patch is computed as the user would apply it.
      ScriptPatch alone = all;
      alone.unoffered = {};
      checked.patched.emplace(scenario_, patcher_.capture(alone));
      all.last = {};
    }
    if (checked.patched && all.unoffered.in_memory.empty() && all.unoffered.arguments.empty())
      checked.script = checked.patched;
    else
      checked.script.emplace(scenario_, patcher_.capture(all));
  } catch (const Error& error) {
    const std::string_view code = error.problems().front().code;
    if (code == kPatchDiffersCode)
      return {.reason = "it would change the training: " + first_line(error), .has_failed = true};
    if (code == kPatchNotComputedCode) return {.reason = first_line(error)};
    if (error.kind() == ErrorKind::kUnsupported)
      return {.reason = "the edited script cannot be captured: " + first_line(error)};
    return {.reason = "the edited script fails: " + first_line(error), .has_failed = true};
  }
  if (const std::string difference = difference_between(script, *checked.script, edit);
      !difference.empty())
    return {.reason = "it would change the training: " + difference, .has_failed = true};
  if (checked.script->first_rank().header().has_warning(kGuessedValueCode) &&
      !script.first_rank().header().has_warning(kGuessedValueCode))
    return {.reason = "the edited script acts on a value that its capture has to guess"};
  return checked;
}

const ScriptPatch& PatchCheck::accept(ScriptPatch patch, const std::string& name) {
  patch_ = std::move(patch);
  if (!patch_.last.comparing_hunks.empty()) {
    patcher_.save(patch_, name);
    offered_files_.push_back(patch_.file);
  }
  return patch_;
}

std::vector<std::string> PatchCheck::other_files() const {
  std::vector<std::string> files = patcher_.saved_files();
  std::erase_if(
      files, [&](const std::string& file) { return std::ranges::count(offered_files_, file) > 0; });
  return files;
}

Edit PatchCheck::in_users_lines(Edit edit) const {
  for (SourceLocation& source : edit.sources) source = patch_.original(std::move(source));
  return edit;
}

}  // namespace stepcast::advice
