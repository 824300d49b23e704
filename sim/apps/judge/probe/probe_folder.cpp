#include "sim/apps/judge/probe/probe_folder.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/interop/exporters/node_setup.h"
#include "sim/base/copy_json.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/text/script_template.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/frameworks/megatron_rules.h"
#include "sim/frameworks/torchtitan_rules.h"
#include "sim/predict/load/load_capture.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kProbeScript[] = {
#include "probe_script.inc"
};

constexpr Seconds kProfileDuration(90), kCollectiveSweepDuration(30);
/// A probe is stopped after this multiple of its predicted duration. Without a timeout, one failed
/// rank would leave the other ranks hanging.
constexpr double kProbeTimeLimit = 10;

/// Returns instructions for the user on how to set up a node to run the probes of `target`.
std::string setup_advice(const Scenario& target) {
  const Framework framework = target.software.framework;
  std::string advice;
  if (framework == Framework::kMegatron)
    advice = "Start run.sh in a checkout of " + std::string(kMegatronVersion) + ". ";
  if (framework == Framework::kTorchtitan)
    advice =
        "Start run.sh in a checkout of " + std::string(name_of(titan_version_for(target))) + ". ";
  advice += "Every node needs the same paths.";
  const TrainingJob job{.framework = framework,
                        .uses_main_branch = framework == Framework::kTorchtitan &&
                                            titan_version_for(target) == TitanVersion::kMain};
  for (const std::string& line : node_setup(target, job, Launcher::kEveryNode))
    advice += "\n" + line;
  return advice;
}

/// Returns the number of GPUs on each host for the probe that uses the most GPUs.
std::vector<std::int64_t> widest_hosts(const ProbePlan& plan) {
  const auto gpus = [](const Probe& probe) { return probe.scenario.num_gpus; };
  return gpus_of_hosts(std::ranges::max_element(plan.probes, {}, gpus)->scenario);
}

/// Returns the name of the nccl-tests executable for `kind`, such as "all_reduce_perf".
std::string nccl_tests_program(CollectiveKind kind) {
  std::string name(name_of(kind));
  if (kind == CollectiveKind::kAllToAll || kind == CollectiveKind::kSendRecv) std::erase(name, '_');
  return name + "_perf";
}

/// Returns the lines of run.sh that check the nodes and start each measurement.
std::string measuring_commands(const ProbePlan& plan) {
  std::string text = "check_nodes";
  for (const std::int64_t gpus : widest_hosts(plan))
    text += " " + std::to_string(runs_on_cpus(plan.target) ? 0 : gpus);
  text += "\n";
  for (const Probe& probe : plan.probes)
    text += printed("train %s %zu %.0f\n", probe.name.c_str(), gpus_of_hosts(probe.scenario).size(),
                    std::ceil(kProbeTimeLimit * probe.duration.value()));
  for (const ToolRun& tool : tool_runs(plan)) text += tool.command + "\n";
  return text;
}

std::string run_script(const ProbePlan& plan) {
  const auto is_in_script = [&](std::string_view sign) {
    return std::ranges::any_of(plan.probes, [&](const Probe& probe) {
      return probe.script.find(sign) != std::string::npos;
    });
  };
  std::string packages, checkout;
  for (const PythonPackage& package :
       required_packages(plan.target, plan.target.software.framework))
    packages += (packages.empty() ? "" : " ") +
                shell_word(std::string(package.module) + "=" + std::string(package.requirement));
  for (const char* program : {"pretrain_gpt.py", "pretrain_hybrid.py"})
    if (is_in_script(program)) checkout = program;
  return script_text(kProbeScript, "run",
                     {{"__PACKAGES__", packages},
                      {"__CHECKOUT__", shell_word(checkout)},
                      {"__SETUP__", shell_word(setup_advice(plan.target))},
                      {"__COMMANDS__\n", measuring_commands(plan)}});
}

constexpr EmbeddedFile kCaptureProbeScript[] = {
#include "capture_probe_script.inc"
};

constexpr std::string_view kTargetRecord = "target.capture.gz";

/// Returns the captured command as shell arguments for run.sh. If the recorded command was redacted
/// or truncated, returns the path of the target scenario instead. That fallback works only on the
/// machine that made the capture.
std::string captured_command(const std::string& command, const CaptureContext& context) {
  const std::vector<std::string> words = split_at(command, " ");
  if (words.empty() || !context.hidden_names.empty() ||
      command.find_first_of("<'") != std::string::npos || command.ends_with("..."))
    return " \"$here/" + std::string(kProbeTargetFile) + "\"";
  std::string text = words[0].starts_with('-') || words[0].ends_with(".py") ? " python3" : "";
  for (const std::string& word : words) text += " " + shell_word(word);
  return text;
}

/// Returns shell lines for run.sh that export the captured command's environment variables.
/// Variables that are already set keep their values.
std::string variable_lines(const RankRecord& rank, const CaptureContext& context) {
  std::vector<std::string> variables(context.variables.rbegin(), context.variables.rend());
  if (rank.memory.has_expandable_segments &&
      std::ranges::none_of(variables, [](const std::string& word) {
        return word.find("ALLOC_CONF=") != std::string::npos;
      }))
    variables.emplace_back("PYTORCH_ALLOC_CONF=expandable_segments:True");
  std::string lines;
  for (const std::string& word : variables)
    lines += "printenv " + shell_word(word.substr(0, word.find('='))) + " > /dev/null || export " +
             shell_word(word) + "\n";
  for (const std::string& name : context.hidden_names)
    lines += "(($# == 0)) || [[ \" $*\" == *" + shell_word(" " + name + "=") + "* ]] || printenv " +
             shell_word(name) + " > /dev/null ||\n  echo " +
             shell_word("warning: the captured command sets " + name + ", and this one does not") +
             " >&2\n";
  return lines;
}

std::string run_script(const RankRecord& rank, const CaptureContext& context,
                       const std::string& topology, std::int64_t gpus) {
  std::string options;
  for (const std::string& word : context.options) options += " " + shell_word(word);
  return script_text(kCaptureProbeScript, "run_capture",
                     {{"__VARIABLES__\n", variable_lines(rank, context)},
                      {" __COMMAND__", captured_command(rank.header.command, context)},
                      {"__TOPOLOGY__", shell_word(topology)},
                      {"__GPUS__", std::to_string(gpus)},
                      {" __OPTIONS__", options}});
}

}  // namespace

std::vector<ToolRun> tool_runs(const ProbePlan& plan) {
  std::vector<ToolRun> runs;
  const auto add_profiler = [&](std::string_view name, const char* description,
                                const std::string& arguments) {
    const std::string stem(name);
    runs.push_back(
        {.name = stem,
         .description = description,
         .command = "tool " + stem + " stepcast " + arguments + " \"$here/" + stem + ".json\"",
         .duration = kProfileDuration});
  };
  const bool on_cpus = runs_on_cpus(plan.target);
  // Skip the device profile on CPUs. There the profiler times stepcast's own kernels, which no
  // training framework uses.
  if (!on_cpus && plan.target.further_devices.empty())
    add_profiler(kDeviceProfileName, "the target's kernels, with stepcast profile",
                 "profile --for \"$here/" + std::string(kProbeTargetFile) + "\" -o");
  const std::vector<std::int64_t> hosts = widest_hosts(plan);
  const std::int64_t per_host = std::ranges::min(hosts);
  const std::int64_t ranks = per_host * std::ssize(hosts);
  if (ranks == 1) return runs;
  if (on_cpus) {
    add_profiler(kNetworkProfileName, "all collectives, with stepcast collective --live",
                 "collective --live --ranks " + std::to_string(per_host) + " --write-profile");
    return runs;
  }
  for (const CollectiveKind kind : plan.collectives) {
    const std::string name = std::string(kNcclTestsPrefix) + std::string(name_of(kind));
    const std::string program = nccl_tests_program(kind);
    runs.push_back({.name = name,
                    .description = program + " of nccl-tests on " + counted(ranks, "GPU"),
                    .command = "nccl_test " + name + " " + program + " " +
                               std::to_string(hosts.size()) + " " + std::to_string(per_host),
                    .duration = kCollectiveSweepDuration});
  }
  return runs;
}

Seconds total_duration(const ProbePlan& plan) {
  Seconds total(0);
  for (const Probe& probe : plan.probes) total += probe.duration;
  for (const ToolRun& tool : tool_runs(plan)) total += tool.duration;
  return total;
}

std::vector<JobFile> probe_files(const ProbePlan& plan) {
  std::vector<JobFile> files = {{std::string(kProbeTargetFile), plan.target_text}};
  for (const Probe& probe : plan.probes) {
    files.push_back({probe.name + ".json", probe.text});
    files.push_back({probe.name + ".sh", probe.script});
  }
  files.push_back({std::string(kProbeRunScript), run_script(plan)});
  return files;
}

std::vector<JobFile> capture_probe_files(const Scenario& target, const std::string& text,
                                         const CaptureContext& context, std::int64_t gpus) {
  const std::string& record = target.recorded->origin.file;
  const JsonValue root = parse_json(text, target.file).root();
  // Point the scenario at a copy of the capture file inside the probe folder, because the folder
  // will be moved to another machine.
  const std::string moved = root.member("capture")->member("file")->document_with(
      "\"" + std::string(kTargetRecord) + "\"");
  return {{std::string(kProbeTargetFile), moved},
          {std::string(kTargetRecord), read_file_bytes(record, kMaxRecordBytes)},
          {std::string(kProbeRunScript), run_script(load_record(record).ranks.front(), context,
                                                    json_or_text(*root.member("topology")), gpus)}};
}

}  // namespace stepcast
