#include "sim/apps/judge/probe/probe_folder.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/interop/exporters/node_setup.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/text/script_template.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/frameworks/megatron_rules.h"
#include "sim/frameworks/torchtitan_rules.h"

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

}  // namespace stepcast
