// stepcast probe: writes scripts for the short runs whose measurements would reduce a prediction's
// uncertainty most.
#include <cstdlib>
#include <filesystem>
#include <memory>

#include "sim/apps/judge/probe/probe_folder.h"
#include "sim/apps/judge/probe/probe_text.h"
#include "sim/base/file_io.h"
#include "sim/base/input_guard.h"
#include "sim/base/plain_text.h"
#include "sim/predict/load/load_capture.h"
#include "sim/scenario/written_out.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recipes.h"
#include "tools/cli/capture/user_command.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/gpus_option.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

struct ProbeArguments : FormatArguments {
  ScenarioArguments job;
  std::string folder;
  std::int64_t gpus = 0;  // the number of GPUs available for the probe runs; 0 means one node
};

/// Throws if `folder` already contains one of `files` with different contents, left by an earlier
/// `stepcast probe`. Each log is later matched with the scenario file next to it, so a folder must
/// not mix two sets of probe runs.
void require_no_other_plan(const std::filesystem::path& folder, const std::vector<JobFile>& files) {
  for (const JobFile& file : files) {
    const std::string path = (folder / file.name).string();
    if (!std::filesystem::exists(path) || read_file_bytes(path, kMaxRecordBytes) == file.text)
      continue;
    throw Error(ErrorKind::kUsage, "-o " + folder.string() + " already has another " + file.name +
                                       "; choose a new folder, or remove this one");
  }
}

void write_probe_files(const std::filesystem::path& folder, const std::vector<JobFile>& files) {
  require_no_other_plan(folder, files);
  output_files().add_folder(folder);
  for (const JobFile& file : files)
    if (!std::filesystem::exists(folder / file.name))
      output_files().add(folder / file.name, file.text, file.name.ends_with(".sh") ? 0766 : 0666);
  name_output(folder, "the probes are in");
}

/// Returns whether the environment variable `word` (NAME=VALUE) is safe to write to the probe's
/// folder, which is copied to other machines. Safe variables are the settings of PyTorch and its
/// libraries, and any variable whose value shown_command() does not redact.
bool is_shareable_variable(const std::string& name, const std::string& word) {
  return is_listed(name, "CUDA_* CUBLAS_* CUDNN_* NCCL_* OMP_* PYTORCH_*ALLOC_CONF TORCH_NCCL_*") ||
         shown_command({.words = {"env", word}}) == "env " + word;
}

CaptureContext context_of_capture(const Scenario& target) {
  const auto recipe = remembered_recipe(target.recorded->origin.file);
  if (!recipe) return {};
  CaptureContext context;
  const char* const python_path = std::getenv("PYTHONPATH");
  for (const std::string& word : recipe->command.variables) {
    const std::string name = word.substr(0, word.find('='));
    // Do not pass on PATH, or a PYTHONPATH that equals the current one. The capture took them from
    // this machine's environment, and the probes may run on other machines.
    if (name == "PATH" || (python_path && word == std::string("PYTHONPATH=") + python_path))
      continue;
    if (is_shareable_variable(name, word))
      context.variables.push_back(word);
    else
      context.hidden_names.push_back(name);
  }
  for (const std::filesystem::path stand_in : recipe->stand_ins)
    context.options.push_back("--with=" +
                              stand_in.lexically_proximate(recipe->command.folder).string());
  if (recipe->max_steps != CaptureRecipe().max_steps)
    context.options.push_back("--steps=" + std::to_string(recipe->max_steps));
  if (recipe->force) context.options.emplace_back("--force");
  if (recipe->command.reach != Reach::kHub)
    context.options.emplace_back(recipe->command.reach == Reach::kNothing ? "--no-network"
                                                                          : "--allow-network");
  if (recipe->command.accepts_weak_isolation) context.options.emplace_back("--weak-isolation");
  return context;
}

int probe_command(const ProbeArguments& arguments) {
  const Library library = find_library();
  const ScenarioSource source = arguments.job.quietly().stated_source(library);
  const WorkloadKind kind = kind_of(source);
  if (kind == WorkloadKind::kRl)
    throw Error(ErrorKind::kUnsupported,
                "probe is not supported for RL; run three steps of the script that `stepcast "
                "export verl` writes, and add their log with --measured");
  std::string text = scenario_text(source, library);
  Scenario target = arguments.job.load(library);
  const std::int64_t gpus =
      std::min(arguments.gpus > 0 ? arguments.gpus : target.topology.node.gpus, target.num_gpus);
  if (kind == WorkloadKind::kCaptured) {
    if (gpus > target.topology.node.gpus)
      throw Error(ErrorKind::kUnsupported,
                  "--gpus " + std::to_string(gpus) +
                      ": a captured script is probed on one node; use at most " +
                      std::to_string(target.topology.node.gpus));
    write_probe_files(arguments.folder,
                      capture_probe_files(target, text, context_of_capture(target), gpus));
    print_answer(capture_probe_answer(target, gpus, arguments.folder), arguments);
    return 0;
  }
  ProbePlan plan;
  {
    const Activity activity("simulating probes");
    plan = plan_probes(std::move(text), std::move(target), gpus, library);
  }
  write_probe_files(arguments.folder, probe_files(plan));
  print_answer(probe_plan_answer(plan, arguments.folder), arguments);
  return 0;
}

}  // namespace

void add_probe(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ProbeArguments>();
  arguments->job.declare(options, "the job to predict: a shipped name or a file");
  arguments->job.declare_plan(options);
  options
      .add("--probe-gpus", arguments->gpus,
           "GPUs of its cluster that you have (default: one node); after a scenario, --gpus "
           "means the same")
      .between(1, 1024);
  options.add("-o,--output", arguments->folder, "folder for the scripts and their results")
      .writes_folder()
      .required();
  arguments->job.declare_measured(options);
  arguments->declare_format(options);
  options.introduce("", "--output --probe-gpus --model --topology --set --measured --json");
  run = [arguments, &options] {
    warn_of_flags(kWholeRunFlags, "the probes", options);
    if (!arguments->job.name().empty() && options.is_given("--gpus")) {
      if (arguments->gpus > 0)
        throw Error(ErrorKind::kUsage,
                    "after a scenario, --gpus means --probe-gpus; give one of them, and resize the "
                    "job with --nodes");
      arguments->gpus = gpus_of_text(arguments->job.take_flag("--gpus"), 1024);
    }
    return probe_command(*arguments);
  };
}

}  // namespace stepcast::cli
