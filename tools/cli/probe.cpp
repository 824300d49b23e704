// stepcast probe: the short runs that narrow a prediction most, as scripts.
#include <filesystem>
#include <memory>

#include "sim/base/file_io.h"
#include "sim/base/input_guard.h"
#include "sim/predict/load/load_capture.h"
#include "sim/probe/capture_probe.h"
#include "sim/probe/probe_folder.h"
#include "sim/probe/probe_text.h"
#include "sim/report/evidence_report.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

struct ProbeArguments {
  std::string scenario, folder;
  std::vector<std::string> changes, measured;
  std::int64_t gpus = 0;  // 0: one node
  bool json = false;
};

/// A log counts as the run of the scenario beside it, so a folder must not mix two plans.
void require_no_other_plan(const std::filesystem::path& folder, const std::vector<JobFile>& files) {
  for (const JobFile& file : files) {
    const std::string path = (folder / file.name).string();
    if (!std::filesystem::exists(path) || read_file_bytes(path, kMostRecordBytes) == file.text)
      continue;
    throw Error(ErrorKind::kUsage, "-o " + folder.string() + " already has another " + file.name +
                                       "; choose a new folder, or remove this one");
  }
}

void write_probe_files(const std::filesystem::path& folder, const std::vector<JobFile>& files) {
  require_no_other_plan(folder, files);
  std::filesystem::create_directories(folder);
  for (const JobFile& file : files) {
    const std::filesystem::path path = folder / file.name;
    if (std::filesystem::exists(path)) continue;
    write_text_file_atomically(path.string(), file.text);
    if (path.extension() == ".sh")
      std::filesystem::permissions(path, std::filesystem::perms::owner_exec,
                                   std::filesystem::perm_options::add);
  }
}

int probe_command(const ProbeArguments& arguments) {
  check_can_write_into(arguments.folder);
  const Library library = find_library();
  const ScenarioSource source = changed_source(arguments.scenario, library, arguments.changes);
  const WorkloadKind kind = kind_of(source.scenario, source.changes, library);
  if (kind == WorkloadKind::kRl)
    throw Error(ErrorKind::kUnsupported,
                "probe is not supported for RL; run three steps of the script that `stepcast "
                "export verl` writes, and add their log with --measured");
  std::string text = changed_scenario_text(source.scenario, library, source.changes);
  const Question question{
      .scenario = arguments.scenario, .sets = arguments.changes, .measured = arguments.measured};
  Scenario target = resolve_aloud(question, library).load(library);
  const std::int64_t gpus =
      std::min(arguments.gpus > 0 ? arguments.gpus : target.topology.node.gpus, target.num_gpus);
  if (kind == WorkloadKind::kCaptured) {
    if (gpus > target.topology.node.gpus)
      throw Error(ErrorKind::kUnsupported,
                  "--gpus " + std::to_string(gpus) +
                      ": a captured script is probed on one node; use at most " +
                      std::to_string(target.topology.node.gpus));
    write_probe_files(arguments.folder, capture_probe_files(target, text, gpus));
    print(arguments.json ? capture_probe_json(gpus)
                         : capture_probe_table(target, gpus, arguments.folder));
    return 0;
  }
  ProbePlan plan;
  {
    const Activity activity("simulating probes");
    plan = plan_probes(std::move(text), std::move(target), gpus, library);
  }
  write_probe_files(arguments.folder, probe_files(plan));
  print(arguments.json ? probe_plan_json(plan) : probe_plan_table(plan, arguments.folder));
  if (!arguments.json && !arguments.measured.empty()) print(own_runs_paragraph(plan.target) + "\n");
  return 0;
}

}  // namespace

void add_probe(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ProbeArguments>();
  options.add("scenario", arguments->scenario, "the job to predict: a shipped name or a file")
      .required()
      .named_in("scenarios");
  options.add("--gpus", arguments->gpus, "GPUs of its cluster that you have (default: one node)")
      .between(1, 1024);
  options.add("-o,--output", arguments->folder, "folder for the scripts and their results")
      .required();
  declare_set(options, arguments->changes);
  declare_measured(options, arguments->measured);
  options.add("--json", arguments->json, "print JSON instead of the table");
  run = [arguments] { return probe_command(*arguments); };
}

}  // namespace stepcast::cli
