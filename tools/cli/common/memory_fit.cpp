#include "tools/cli/common/memory_fit.h"

#include "sim/base/quantity_text.h"
#include "sim/search/memory_remedies.h"
#include "sim/stepcast.h"

namespace stepcast::cli {

namespace {

std::string remedies_text(const Scenario& scenario, Activity* activity) {
  const MemoryRemedies remedies = find_memory_remedies(scenario, [&](const std::string& setting) {
    if (activity) activity->now("trying " + setting);
  });
  if (remedies.found.empty())
    return "No change of the plan that this stack supports makes it fit; use more GPUs, or shorter "
           "sequences";
  return "It fits with any one of these, fastest first:" + to_text(remedies);
}

/// Names the current version of an old stack, which often needs far less memory.
std::string old_software_text(const Scenario& scenario) {
  if (scenario.newer_stack.empty()) return "";
  return " with " + software_of(scenario) + " (today's is stack \"" + scenario.newer_stack + "\")";
}

}  // namespace

Job fitting_job(const Scenario& scenario, Activity& activity, bool ignore_memory) {
  activity.now("building the programs");
  Job job = build_timed_programs(scenario);
  activity.now("computing peak memory");
  if (!ignore_memory) require_fit(scenario, predict_memory(scenario, job), &activity);
  return job;
}

void require_fit(const Scenario& scenario, const Report& report, Activity* activity) {
  if (report.fit != Fit::kDoesNotFit) return;
  for (const StageMemory& stage : report.memory)
    if (!stage.fits_on_host())
      throw Error(
          ErrorKind::kInfeasible,
          {{.file = scenario.file,
            .path = "plan.offload",
            .message = "does not fit on the host: a rank of " + stage.name + " stores " +
                       to_text(stage.on_host) + " there, and has " + to_text(stage.host_capacity) +
                       " of the node's host_memory; try a larger shard group, or remove " +
                       "offload; --ignore-memory predicts anyway"}});
  const StageMemory& fullest = report.memory[report.fullest_stage];
  throw Error(
      ErrorKind::kInfeasible,
      {{.file = scenario.file,
        .path = "plan",
        .message = "does not fit in memory" + old_software_text(scenario) + ": " + fullest.name +
                   " needs " + to_text(fullest.reserved) + " of " +
                   to_text(report.memory_capacity) + " (peak at " + fullest.peak.cause +
                   "); `stepcast memory` shows the breakdown, --ignore-memory predicts anyway. " +
                   remedies_text(scenario, activity)}});
}

}  // namespace stepcast::cli
