#include "tools/cli/common/memory_fit.h"

#include "sim/base/quantity_text.h"
#include "sim/stepcast.h"

namespace stepcast::cli {

namespace {

/// What this plan has not done yet.
std::string way_out(const Plan& plan) {
  std::string text = "a larger tp or pp";
  if (plan.micro_batch_size > 1) text = "a smaller micro_batch_size, " + text;
  if (plan.recompute != Recompute::kFull) text = "more recompute, " + text;
  return plan.zero_stage == 0 && plan.dp > 1 ? "zero_stage 1, " + text : text;
}

}  // namespace

Job fitting_job(const Scenario& scenario, Activity& activity, bool ignore_memory) {
  activity.now("building the programs");
  Job job = build_timed_programs(scenario);
  activity.now("computing peak memory");
  if (!ignore_memory) require_fit(scenario, predict_memory(scenario, job));
  return job;
}

void require_fit(const Scenario& scenario, const Report& report) {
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
        .message = "does not fit in memory: " + fullest.name + " needs " +
                   to_text(fullest.reserved) + " of " + to_text(report.memory_capacity) +
                   " (peak at " + fullest.peak.cause + "); try " + way_out(scenario.plan) +
                   "; `stepcast memory` shows the breakdown, --ignore-memory predicts anyway"}});
}

}  // namespace stepcast::cli
