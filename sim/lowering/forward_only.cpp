#include "sim/lowering/forward_only.h"

#include <algorithm>
#include <vector>

#include "sim/plan/stage_plan.h"

namespace stepcast {

Plan forward_first(Plan plan) {
  // Interleaving is turned off below. The plan's assignment of layers to virtual stages then no
  // longer applies, so balance the layers across the stages instead.
  if (plan.virtual_stages > 1) {
    plan.stages = nullptr;
    plan.stage_balance = StageBalance::kBalanced;
  }
  if (plan.stages) {
    const auto stages = std::make_shared<StagePlan>(*plan.stages);
    stages->schedule = nullptr;  // A schedule file would override GPipe.
    plan.stages = stages;
  }
  plan.virtual_stages = 1;
  plan.schedule = "gpipe";
  plan.recompute = Recompute::kNone;
  plan.recompute_detail = {};
  plan.experts.overlap = false;
  const ReplicaPlan defaults;
  plan.replicas.offload_activations = defaults.offload_activations;
  plan.replicas.reshard_root = defaults.reshard_root;
  plan.replicas.reshard_after_forward = defaults.reshard_after_forward;
  return plan;
}

Job forward_only(Job job, std::uint32_t microbatches) {
  job.steps_overlap = false;  // No earlier step hides the time to fill the pipeline.
  for (Program& program : job.programs) {
    const auto begins_backward = [&](const Call& call) {
      const std::string& name = program.blocks[call.block].name;
      return name.starts_with("backward.") || name.starts_with("receive.gradient.");
    };
    program.calls.erase(std::ranges::find_if(program.calls, begins_backward), program.calls.end());
    std::erase_if(program.calls, [&](const Call& call) { return call.microbatch >= microbatches; });
  }
  return job;
}

}  // namespace stepcast
