#include "tools/cli/capture/recapture.h"

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <sstream>
#include <string_view>

#include "sim/base/file_io.h"
#include "sim/base/fingerprint.h"
#include "sim/base/printed.h"
#include "sim/base/words.h"
#include "sim/predict/load/load_capture.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recorder.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/abort.h"

namespace stepcast::cli {
namespace {

bool mentions_any(std::string_view source, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(
      names, [&](std::string_view name) { return source.find(name) != std::string_view::npos; });
}

void add_traits(std::string_view source, bool is_own, ScriptTraits& traits) {
  traits.may_be_distributed |= mentions_any(
      source, {"torch.distributed", "init_process_group", "device_mesh", "fully_shard"});
  traits.may_change_dtype |= mentions_any(source, {"is_bf16_supported", "get_device_capability"});
  if (!is_own) return;
  traits.may_change_dtype |= mentions_any(source, {"get_device_name", "get_device_properties"});
  const bool has_properties = mentions_any(source, {"get_device_properties"});
  traits.queries_capability |= mentions_any(source, {"get_device_capability"}) ||
                               (has_properties && mentions_any(source, {".major"}));
  traits.queries_memory |=
      mentions_any(source, {"total_memory", "mem_get_info", "get_memory_info"});
}

/// Returns the traits of the script that `recipe` runs, from the Python files that its capture has
/// read. PyTorch's files are not searched. For the two `queries` traits, no installed package is,
/// since nearly every library queries the GPU, and only to reject what it lacks. If the files are
/// not known, the script is assumed to have every trait.
ScriptTraits traits_of_script(const CaptureRecipe& recipe) {
  if (!recipe.inputs) return {.queries_capability = true, .queries_memory = true};
  // With --force, a script without a process group is captured on several GPUs too.
  ScriptTraits traits{.may_change_dtype = false, .may_be_distributed = recipe.force};
  // The command holds the source of `python -c`, and a shell script that of a here-document.
  for (const std::string& word : recipe.command.words) add_traits(word, true, traits);
  for (const auto& [path, signature] : *recipe.inputs) {
    const bool is_own = !is_installed_file(path);
    // A user's first capture also reads PyTorch's C++ headers, to compile the null guard.
    const bool is_pytorch =
        mentions_any(path, {"/include/c10/", "/include/ATen/", "-packages/torch/",
                            "-packages/functorch/", "-packages/torchgen/"});
    if (is_pytorch || (!is_own && traits.may_be_distributed && traits.may_change_dtype)) continue;
    std::ostringstream source;
    source << std::ifstream(path).rdbuf();
    add_traits(source.view(), is_own, traits);
  }
  return traits;
}

namespace fs = std::filesystem;

/// Returns the normalized name of a command-line argument: "batch_size" for "--batch-size=8".
std::string plain_name(std::string_view word) {
  std::string name(word.substr(0, word.find('=')));
  name.erase(0, name.find_first_not_of('-'));
  std::ranges::replace(name, '-', '_');
  return name;
}

/// Returns whether `word` is an option such as --lr or -b, rather than a value such as -1.
bool is_script_option(const std::string& word) {
  return word.starts_with("--") ||
         (word.starts_with('-') && std::isalpha(static_cast<unsigned char>(word[1])) != 0);
}

/// Returns whether `next`, the word after an option that is to become `value`, is that option's
/// present value. A switch may instead be followed by a file or a setting, such as config.yaml.
bool is_value_to_replace(const std::string& next, const std::string& value) {
  if (is_script_option(next)) return false;
  const bool is_operand =
      next.find_first_of("./=") != std::string::npos && !number_of<double>(next);
  return !is_operand || (value != "on" && value != "off");
}

/// Throws Abort if the script's inputs have changed since `file` was captured, since a new record
/// would not be comparable with it.
void require_unchanged(const std::string& file, const CaptureRecipe& recipe) {
  if (const auto changed = recipe.inputs ? changed_input(*recipe.inputs) : std::nullopt)
    throw Abort(ErrorKind::kInput, *changed + " has changed since " + file +
                                       " was captured; capture it again first, as with `stepcast "
                                       "capture SCENARIO --topology GPU --gpus N -o SCENARIO`");
}

bool is_reusable(const std::string& file) {
  const auto recipe = fs::exists(file) ? remembered_recipe(file) : std::nullopt;
  return recipe && recipe->inputs && !changed_input(*recipe->inputs);
}

/// Saves a capture record and the command that produced it. A write failure throws Abort instead of
/// Error, because a search would treat an Error as the failure of one candidate and continue.
void store(const std::string& file, const Recording& recording, const CaptureRecipe& recipe) {
  const DeferInterrupts whole;
  try {
    FileSet record;
    record.add_folder(fs::path(file).parent_path());
    record.add(file, recording.record);
    record.commit();
    name_output(file, "capture: wrote");
  } catch (const Error& error) {
    throw Abort(error.kind(), error.what());
  }
  remember_recipe(recipe, file);
}

}  // namespace

UserCommand with_argument(UserCommand command, const std::string& name, const std::string& value) {
  const auto is_it = [&](const std::string& word) {
    return (word.starts_with('-') || word.find('=') != std::string::npos) &&
           plain_name(word) == plain_name(name);
  };
  const auto set = [&](std::string& word) {
    word.replace(word.find('=') + 1, std::string::npos, value);
  };
  if (const auto variable =
          std::ranges::find_if(command.variables.rbegin(), command.variables.rend(), is_it);
      variable != command.variables.rend()) {
    set(*variable);
    return command;
  }
  std::vector<std::string>& words = command.words;
  const auto last = std::ranges::find_if(words.rbegin(), words.rend(), is_it);
  const std::string flag = name.starts_with('-') ? name : "--" + name;
  if (last == words.rend()) {
    if (value != "off") words.push_back(value == "on" ? flag : flag + "=" + value);
    return command;
  }
  const auto word = std::prev(last.base()), next = last.base();
  if (word->find('=') != std::string::npos)
    set(*word);
  else if (next != words.end() && is_value_to_replace(*next, value))
    *next = value;
  else if (value == "off")
    words.erase(word);
  else if (value != "on")
    words.insert(next, value);
  return command;
}

fs::path captures_folder(const std::string& file) {
  return fs::path(file).replace_extension().replace_extension(".captures");
}

std::string captured_again(const std::string& file, const CaptureRecipe& original,
                           const Topology& topology, std::int64_t gpus,
                           const ScriptArguments& arguments, const Library& library,
                           const std::string& label) {
  require_unchanged(file, original);
  CaptureRecipe recipe = original;
  recipe.command.is_quiet = true;
  std::string shown;
  for (const auto& [name, value] : arguments) {
    recipe.command = with_argument(std::move(recipe.command), name, value);
    shown += " " + name + "=" + value;
  }
  // The file name has a hash of the command and the original record, so that another capture never
  // overwrites a file that a saved scenario names.
  const std::uint64_t identity = fingerprint(recipe_json(recipe), fingerprint_of_record(file));
  const fs::path folder = captures_folder(file);
  std::string again = folder / printed("%s-%d-%08x.capture.gz", topology.device.generation.c_str(),
                                       static_cast<int>(gpus), static_cast<unsigned>(identity));
  if (!is_reusable(again)) {
    check_can_write_into(folder);
    if (!shown.empty()) std::fprintf(stderr, "capture: with%s\n", shown.c_str());
    const Recording recording = record_script(recipe, topology, gpus, library, label);
    require_unchanged(file, original);
    store(again, recording, recipe);
    abort_if_interrupted();
  }
  const auto model_of = [](const std::string& record) {
    return load_record(record).ranks.front().header.model;
  };
  if (arguments.empty() && model_of(again) != model_of(file))
    throw Error(ErrorKind::kInput, "the script now trains another model than in " + file +
                                       "; capture it again, and repeat the question");
  return again;
}

void allow_new_captures(const Scenario& captured, const Library& library, ReplicaOptions& options) {
  const std::string& file = captured.recorded->origin.file;
  const auto recipe = remembered_recipe(file);
  if (!recipe) return;
  options.traits = traits_of_script(*recipe);
  options.capture = [=, &library](const Topology& topology, std::int64_t gpus,
                                  const std::string& label) {
    return captured_again(file, *recipe, topology, gpus, {}, library, label);
  };
}

}  // namespace stepcast::cli
