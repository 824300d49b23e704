#include "tools/cli/capture/recipes.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "sim/base/file_io.h"
#include "sim/base/fingerprint.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_fields.h"
#include "sim/base/json_list.h"
#include "sim/base/printed.h"
#include "sim/base/process/program_output.h"
#include "sim/base/text_encoding.h"
#include "sim/predict/load/load_capture.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

namespace fs = std::filesystem;

/// The two cache files that store the command line and options (the recipe) that produced a capture
/// record. `of_this_file` is keyed by the record's contents and path, since two commands may
/// produce identical records. `of_any_copy` is keyed by the contents alone, so that it is found
/// after the record was moved or copied.
struct RecipeFiles {
  fs::path of_this_file, of_any_copy;
};

RecipeFiles recipe_files(const std::string& record) {
  if (user_cache().empty()) return {};
  const auto file_of = [](std::uint64_t key) {
    return user_cache() / printed("commands/%016llx.json", static_cast<unsigned long long>(key));
  };
  const std::uint64_t contents = fingerprint_of_record(record);
  return {file_of(fingerprint(fs::canonical(record).string(), contents)), file_of(contents)};
}

std::vector<std::string> texts_of(const JsonValue& root, std::string_view key) {
  std::vector<std::string> texts;
  if (const auto list = root.member(key); list && list->is_array())
    for (const JsonValue& text : list->elements()) texts.push_back(text.as_string().value_or(""));
  return texts;
}

std::optional<CaptureRecipe> read_recipe(const fs::path& file) {
  if (std::error_code absent; !fs::exists(file, absent)) return {};
  // stepcast refuses to overwrite a file that the command has read. Exempt the recipe file from
  // this protection, because a new capture may replace it.
  const InputGuard not_an_input;
  const JsonValue root = read_json_file(file).root();
  Problems problems;
  Fields fields(root, problems);
  CaptureRecipe recipe{
      .command = {texts_of(root, "variables"), texts_of(root, "words"), fields.text("folder"),
                  fields.boolean("allow_network", false) ? Reach::kEverything
                  : fields.boolean("no_network", false)  ? Reach::kNothing
                                                         : Reach::kHub,
                  fields.boolean("weak_isolation", false)},
      .stand_ins = texts_of(root, "stand_ins"),
      .max_steps = fields.integer("most_steps"),
      .force = fields.boolean("force"),
      .python = fields.text("python")};
  if (root.member("inputs")) recipe.inputs.emplace();
  for (const std::string& line : texts_of(root, "inputs"))
    (*recipe.inputs)[line.substr(line.find(' ') + 1)] = line.substr(0, line.find(' '));
  if (recipe.command.words.empty()) fields.reject("words", "is empty; capture the script again");
  problems.raise_if_any();
  return recipe;
}

/// Stores the current directory, PATH and PYTHONPATH in `command`, so that it can be run again
/// later from anywhere.
void make_repeatable(UserCommand& command) {
  // A command loaded from the cache already has its directory and search paths.
  if (!command.folder.empty()) return;
  command.folder = fs::current_path();
  for (const char* name : {"PYTHONPATH", "PATH"})
    if (const char* const value = std::getenv(name))
      command.variables.insert(command.variables.begin(), std::string(name) + "=" + value);
}

void require_utf8(const UserCommand& command) {
  std::string all = command.folder;
  for (const auto* list : {&command.variables, &command.words})
    for (const std::string& word : *list) all += " " + word;
  if (first_invalid_utf8(all)) throw Error(ErrorKind::kUnsupported, "it is not UTF-8 text");
}

}  // namespace

std::uint64_t fingerprint_of_record(const std::string& file) {
  // The check that a command never overwrites its inputs must ignore this read, because `stepcast
  // capture` may have just written the file.
  const InputGuard not_an_input;
  return fingerprint(read_file_bytes(file, kMaxRecordBytes));
}

std::string recipe_json(const CaptureRecipe& recipe) {
  JsonWriter json;
  json.begin_object();
  json.member("folder", recipe.command.folder);
  write_list(json, "variables", recipe.command.variables);
  write_list(json, "words", recipe.command.words);
  json.member("no_network", recipe.command.reach == Reach::kNothing);
  json.member("allow_network", recipe.command.reach == Reach::kEverything);
  json.member("weak_isolation", recipe.command.accepts_weak_isolation);
  write_list(json, "stand_ins", recipe.stand_ins);
  json.member("most_steps", recipe.max_steps);
  json.member("force", recipe.force);
  json.member("python", recipe.python);
  if (recipe.inputs) {
    std::vector<std::string> lines;
    for (const auto& [path, signature] : *recipe.inputs) lines.push_back(signature + " " + path);
    write_list(json, "inputs", lines);
  }
  json.end_object();
  return json.text();
}

void remember_recipe(CaptureRecipe recipe, const std::string& file) {
  try {
    make_repeatable(recipe.command);
    require_utf8(recipe.command);
    const RecipeFiles files = recipe_files(file);
    const fs::path folder = files.of_this_file.parent_path();
    fs::create_directories(folder);
    // Restrict the folder to its owner, because a command line may contain secrets.
    fs::permissions(folder, fs::perms::owner_all);
    for (const fs::path& kept : {files.of_this_file, files.of_any_copy})
      write_text_file_atomically(kept, recipe_json(recipe));
  } catch (const std::exception& error) {
    std::fprintf(stderr, "capture: search and tune cannot run this command again: %s\n",
                 error.what());
  }
}

std::optional<CaptureRecipe> remembered_recipe(const std::string& file) {
  const RecipeFiles files = recipe_files(file);
  auto recipe = read_recipe(files.of_this_file);
  return recipe ? recipe : read_recipe(files.of_any_copy);
}

std::optional<std::string> changed_script_file(const std::string& file) {
  auto recipe = read_recipe(recipe_files(file).of_this_file);
  if (!recipe || !recipe->inputs) return {};
  ScriptInputs& inputs = *recipe->inputs;
  std::erase_if(inputs, [](const auto& input) {
    std::error_code absent;
    return !fs::exists(input.first, absent);
  });
  // Without the script, newer packages are no reason to ask for another capture.
  const auto is_own = [](const auto& input) { return !is_installed_file(input.first); };
  return std::ranges::any_of(inputs, is_own) ? changed_input(inputs) : std::nullopt;
}

}  // namespace stepcast::cli
