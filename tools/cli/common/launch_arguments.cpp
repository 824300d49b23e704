#include "tools/cli/common/launch_arguments.h"

#include <algorithm>
#include <filesystem>

#include "sim/apps/interop/exporters/launch.h"
#include "sim/base/copy_json.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/audience.h"
#include "sim/base/output/output_path.h"
#include "sim/base/plain_text.h"
#include "sim/model/huggingface/huggingface.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"

namespace stepcast::cli {
namespace {

/// Makes the path of an existing file or Megatron-LM data set absolute, since the script may run in
/// another folder. Names on the Hugging Face Hub and paths of other machines stay as they are.
std::string absolute_if_local(const std::string& name) {
  std::error_code error;
  const bool exists = !name.empty() && (std::filesystem::exists(name, error) ||
                                        std::filesystem::exists(name + ".idx", error));
  return exists ? std::filesystem::absolute(name).lexically_normal().string() : name;
}

constexpr std::string_view kCheckpointFiles =
    "*config.json *.index.json tokenizer* vocab* merges.txt *_tokens.json *_map.json *.jinja *.bin "
    "*.distcp *.pt *.pth *.safetensors";
constexpr std::string_view kDataFiles =
    "*.arrow *.bin *.csv *.gz *.idx *.json *.jsonl *.parquet *.txt *.zst";

/// Protects the files that a script will read from the outputs of this command. `name` is a file,
/// the prefix of a Megatron-LM data set, or a folder, of which it reads the `files` at any depth.
void note_script_input(const std::string& name, std::string_view files) {
  namespace fs = std::filesystem;
  if (name.empty()) return;
  for (const char* extension : {"", ".bin", ".idx"}) note_input(name + extension);
  for (const std::string& output : announced_outputs())
    for (const fs::path file : {output, output_target(output).file})
      if (is_listed(file.filename().string(), files) && is_in_folder(output, name))
        note_input(output);
}

bool has_weights(const std::filesystem::path& folder) {
  std::error_code error;
  return std::ranges::any_of(
      std::filesystem::directory_iterator(folder, error), [](const auto& entry) {
        return is_listed(entry.path().filename().string(), "model*.safetensors pytorch_model*.bin");
      });
}

/// Looks among the scenario's input files for a config.json whose contents equal `config` and whose
/// folder contains model weights. Returns that folder, or "" if there is none.
std::string folder_with_weights(const InlinedScenario& scenario, const std::string& config) {
  for (const UsedFile& used : scenario.files) {
    const std::filesystem::path file = absolute_if_local(used.file);
    if (file.filename() != "config.json" || !has_weights(file.parent_path())) continue;
    JsonWriter json;
    copy_json(json, read_json_file(used.file).root());
    if (json.text() == config) return file.parent_path().string();
  }
  return "";
}

/// Sets `options.model_config` to the JSON of the scenario's model. If the model is a Hugging Face
/// config.json with weights in the same folder, also sets `options.checkpoint` to that folder.
void use_model_file(const ScenarioSource& source, const Library& library, LaunchOptions& options) {
  const InlinedScenario scenario = write_out(source, library);
  const auto document = parse_json(scenario.text, source.name());
  const auto model = document.root().member("model");
  if (!model) return;
  JsonWriter json;
  copy_json(json, *model);
  options.model_config = json.text();
  if (is_huggingface_config(*model))
    options.checkpoint = folder_with_weights(scenario, options.model_config);
}

}  // namespace

void LaunchArguments::declare(Options& options) {
  options.add("--slurm", slurm_, "write a training job as a script for sbatch");
  options.add("--checkpoint", given_.checkpoint,
              "the script starts from these weights: a folder or a name on the Hugging Face Hub "
              "(default: those beside the model's config.json, or random ones)");
  options.add("--dataset", given_.dataset,
              "the script trains on this data set and saves the model (default: mock data)");
  options
      .add("--steps", given_.steps,
           "optimizer steps of the script (default: the whole run with a data set, otherwise 20)")
      .between(1, 1'000'000'000);
}

LaunchOptions LaunchArguments::options(const ScenarioSource& source, const Library& library,
                                       Framework framework) const {
  note_script_input(given_.checkpoint, kCheckpointFiles);
  note_script_input(given_.dataset, kDataFiles);
  LaunchOptions options = given_;
  if (slurm_) options.launcher = Launcher::kSlurm;
  options.checkpoint = absolute_if_local(given_.checkpoint);
  options.dataset = absolute_if_local(given_.dataset);
  if (framework != Framework::kAccelerate) {
    // Frameworks other than Accelerate use only the model's config file, not the weights next to
    // it. A run with mock data and no checkpoint does not need that file either, so skip it.
    if (options.dataset.empty() && options.checkpoint.empty()) return options;
    LaunchOptions of_model;
    use_model_file(source, library, of_model);
    options.model_config = of_model.model_config;
    return options;
  }
  if (options.checkpoint.empty()) options.checkpoint = source.checkpoint;
  if (options.checkpoint.empty()) use_model_file(source, library, options);
  note_script_input(options.checkpoint, kCheckpointFiles);
  if (options.dataset.empty() && !options.checkpoint.empty())
    options.dataset = absolute_if_local(source.data_set);
  return options;
}

bool LaunchArguments::can_export(const Workload& job, const Scenario* trainer) const {
  try {
    const std::optional<Scenario> exported = trainer ? *trainer : job.exported_trainer(0);
    if (!exported) return true;  // RL has a separate exporter.
    if (exported->recorded) return false;
    // options() would also protect the script's inputs, although no script is written.
    LaunchOptions options;
    if (exported->software.framework == Framework::kAccelerate) {
      options.checkpoint = given_.checkpoint.empty() ? job.source().checkpoint : given_.checkpoint;
      if (options.checkpoint.empty()) use_model_file(job.source(), job.library(), options);
    }
    return has_launch_script(*exported, options);
  } catch (const Error&) {
    return false;
  }
}

void LaunchArguments::warn_if_weights_are_not_saved(const Workload& job) const {
  LaunchOptions options;
  options.checkpoint = given_.checkpoint.empty() ? job.source().checkpoint : given_.checkpoint;
  if (options.checkpoint.empty()) use_model_file(job.source(), job.library(), options);
  // The page has no control for a checkpoint, and its scripts say which weights they train.
  if (options.checkpoint.empty() || audience.has_form) return;
  const std::optional<Scenario> trainer = job.exported_trainer(1);
  if (!trainer || trainer->software.framework != Framework::kAccelerate) return;
  print_note(warning_note("option_not_saved",
                          "a scenario holds the model's sizes, but not its weights; for a launch "
                          "script of the saved one, add --checkpoint " +
                              pasteable(options.checkpoint),
                          {{"option", "--checkpoint"}}));
}

}  // namespace stepcast::cli
