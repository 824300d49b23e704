#include "sim/apps/interop/importers/trainer_runs/launch_script.h"

#include <filesystem>

#include "sim/apps/interop/importers/fine_tuning/base_model.h"
#include "sim/apps/interop/importers/fine_tuning/sharding.h"
#include "sim/apps/interop/importers/trainer_runs/program_arguments.h"
#include "sim/base/file_io.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Maps each option of `accelerate launch` to its section in an Accelerate config file.
constexpr ValueRow<std::string_view> kAccelerateSections[] = {
    {"num_processes mixed_precision", ""},
    {"zero_stage offload_*_device deepspeed_config_file gradient_accumulation_steps",
     "deepspeed_config."},
    {"fsdp_*", "fsdp_config."},
    {"dynamo_backend", "dynamo_config."},
    {"parallelism_config_*", "parallelism_config."},
};
constexpr ValueRow<std::string_view> kAccelerateSwitches[] = {{"multi_gpu", "multi_gpu"},
                                                              {"use_deepspeed", "deepspeed"},
                                                              {"use_fsdp", "fsdp"},
                                                              {"use_megatron_lm", "megatron_lm"},
                                                              {"cpu", "multi_cpu"}};
/// `trl sft` passes these arguments on to `accelerate launch`.
constexpr std::string_view kTrlLauncherKeys =
    "accelerate_config config_file num_processes num_machines machine_rank main_process_* "
    "mixed_precision multi_gpu";

/// Guesses the content of a missing Accelerate config from its file `name`, and returns it as JSON,
/// or "" if the name gives no hint. This works because TRL's configs are named after their
/// strategy, such as "zero3" or "fsdp".
std::string accelerate_text_of_name(const std::string& name) {
  const std::string lower = lower_case(name.substr(name.rfind('/') + 1));
  const auto has = [&](const char* text) { return lower.find(text) != std::string::npos; };
  if (const auto zero = zero_of_name(name))
    return R"({"distributed_type": "DEEPSPEED", "deepspeed_config": {"zero_stage": )" +
           std::to_string(zero->stage) +
           (zero->offloads ? R"(, "offload_optimizer_device": "cpu"}})" : "}}");
  if (has("fsdp") && !has("offload"))
    return R"({"distributed_type": "FSDP", )"
           R"("fsdp_config": {"fsdp_auto_wrap_policy": "TRANSFORMER_BASED_WRAP"}})";
  if (has("multi_gpu") || has("ddp")) return R"({"distributed_type": "MULTI_GPU"})";
  return has("single_gpu") ? R"({"distributed_type": "NO"})" : "";
}

RunFile named_accelerate_file(const Flag* name, const std::string& script, DescribedRun& run) {
  if (name == nullptr) {
    run.assumed.push_back(assumption_note(
        "no_accelerate_file",
        "Accelerate has no default_config.yaml; if it has one, add that with --with", {},
        "--with"));
    return {"accelerate", script, R"({"distributed_type": "MULTI_GPU"})"};
  }
  const std::string& written = name->values.front();
  if (const std::string path = find_moved_file(written, script); !path.empty())
    return {"accelerate", path, read_text_file(path, kMaxRunFileBytes)};
  const std::string text = accelerate_text_of_name(written);
  if (text.empty())
    throw Error(ErrorKind::kUsage, {{.file = script,
                                     .line = name->line,
                                     .message = "Accelerate's file " + written +
                                                " was not found; add it with --with FILE",
                                     .related = {"--with"}}});
  run.assumed.push_back(
      assumption_note("missing_accelerate_file",
                      written + ", which is not here, is " + text +
                          ", as its name suggests; --with FILE gives the real one",
                      {{"file", written}}, "--with"));
  return {"accelerate", written, text};
}

/// Adds the Accelerate config to `run.files` if it is missing, and applies the `accelerate launch`
/// `options` as overrides. Returns whether the resulting config determines the number of GPUs.
bool add_accelerate_file(const std::vector<Flag>& options, const std::string& script,
                         DescribedRun& run) {
  auto file = std::ranges::find(run.files, "accelerate", &RunFile::format);
  if (file == run.files.end()) {
    const FlagList named(script, options);
    RunFile found = named_accelerate_file(named.peek("config_file accelerate_config"), script, run);
    file = run.files.insert(run.files.end(), std::move(found));
  }
  for (const Flag& option : options) {
    if (option.name == "num_processes" && !number_of<unsigned>(option.values.front())) {
      run.assumed.push_back(
          assumption_note("unknown_process_count",
                          "--num_processes " + option.values.front() +
                              " is unknown, and does not count; --gpus gives the number",
                          {{"num_processes", option.values.front()}}, "--gpus"));
      continue;
    }
    for (const auto& [names, section] : kAccelerateSections)
      if (is_listed(option.name, names))
        file->arguments.push_back({.name = std::string(section) + option.name,
                                   .values = option.values,
                                   .written_as = "--" + option.name});
    for (const auto& [name, type] : kAccelerateSwitches)
      if (option.name == name)
        file->arguments.push_back({.name = "distributed_type",
                                   .values = {std::string(type)},
                                   .written_as = "--" + option.name});
  }
  Config launcher = config_of(*file, {});
  if (FlagList(script, file->arguments).has("num_processes"))
    run.num_gpus = launcher.size("num_processes");
  return launcher.has("num_processes") ||
         is_listed(lower_case(launcher.word("distributed_type")), "no false");
}

/// Moves the arguments that `trl sft` forwards to Accelerate from `command.arguments` to
/// `command.accelerate_options`.
void split_trl_arguments(TrainingCommand& command) {
  if (!command.program.starts_with("trl ")) return;
  std::vector<Flag>& options = command.accelerate_options.emplace();
  const auto is_option = [](const Flag& flag) {
    return is_listed(flag.name, kTrlLauncherKeys) && !flag.values.empty();
  };
  std::ranges::copy_if(command.arguments, std::back_inserter(options), is_option);
  std::erase_if(command.arguments, is_option);
}

/// If the script ran `cd` before the command, resolves the command's relative paths against that
/// directory. Paths that do not exist there are left unchanged.
void resolve_paths_in_folder(TrainingCommand& command) {
  if (command.folder.empty()) return;
  const auto resolve = [&](std::string& path) {
    const std::filesystem::path found = std::filesystem::path(command.folder) / path;
    std::error_code failed;
    if (path.find_first_of("./") != std::string::npos && std::filesystem::exists(found, failed))
      path = found.lexically_normal();
  };
  const auto resolve_values = [&](std::vector<Flag>& flags) {
    for (Flag& flag : flags) std::ranges::for_each(flag.values, resolve);
  };
  resolve(command.program);
  resolve(command.config_file);
  resolve_values(command.arguments);
  if (command.accelerate_options) resolve_values(*command.accelerate_options);
}

/// Returns the number of GPUs that the launcher's options and the environment variables imply, or 0
/// if it is unknown.
std::int64_t gpus_of_command(const TrainingCommand& command, std::int64_t gpus_per_node,
                             std::vector<Note>& assumed) {
  if (command.processes > 0) return command.processes;
  if (command.is_one_process) {
    if (command.visible_gpus != 1)
      assumed.push_back(assumption_note(
          kGpuCountCode,
          "the run has one GPU, because no launcher starts further processes; DataParallel and "
          "device_map, with which one process uses several, are not modeled",
          {{"num_gpus", "1"}}, "--gpus"));
    if (command.visible_gpus > 1) {
      leave_out(assumed,
                "DataParallel or device_map: one process sees " +
                    std::to_string(command.visible_gpus) +
                    " GPUs, which can need much more memory and time; start it with torchrun",
                "left_out");
      // With --gpus, the user states the number of processes.
      assumed.back().code = kGpuCountCode;
    }
    return 1;
  }
  const std::int64_t per_node =
      command.processes_per_node > 0 ? command.processes_per_node : command.visible_gpus;
  if (per_node > 0) return per_node * std::max<std::int64_t>(command.nodes, 1);
  if (command.nodes <= 1) return 0;
  assumed.push_back(assumption_note(kGpuCountCode,
                                    "the run has all " + std::to_string(gpus_per_node) +
                                        " GPUs of each node; --gpus changes that",
                                    {{"gpus_per_node", std::to_string(gpus_per_node)}}, "--gpus"));
  return command.nodes * gpus_per_node;
}

}  // namespace

DescribedRun read_launch_script(const RunFile& script, std::vector<RunFile> given,
                                std::map<std::string, std::string>& settings,
                                std::int64_t gpus_per_node) {
  TrainingCommand command =
      find_training_command(script.text, script.path, settings, gpus_per_node);
  resolve_paths_in_folder(command);
  split_trl_arguments(command);
  DescribedRun run{
      .files = std::move(given), .assumed = command.assumed, .gpu_problems = command.gpu_problems};
  run.threads = command.threads;
  for (Problem& problem : run.gpu_problems) problem.file = script.path;
  add_training_file(command, script.path, settings, run);
  if (!command.accelerate_options ||
      !add_accelerate_file(*command.accelerate_options, script.path, run))
    run.num_gpus = gpus_of_command(command, gpus_per_node, run.assumed);
  return run;
}

}  // namespace stepcast
