#include "sim/frameworks/framework_rules.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/base/plain_text.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/frameworks/framework_check.h"
#include "sim/frameworks/megatron_rules.h"
#include "sim/frameworks/torchtitan_rules.h"
#include "sim/model/composition.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/scenario/scenario.h"

namespace stepcast {
namespace {

// Checks which parallelism plans torchtune and Unsloth can run. The model architecture is not
// checked, because stepcast does not export configurations for these frameworks.

void check_whole_layers(FrameworkCheck& check, const Plan& plan) {
  check.check_data_parallel_only("is modeled with data parallelism only; use 1");
  check.reject_if(plan.replicas.offload_activations && plan.recompute != Recompute::kFull,
                  "plan.offload_activations",
                  "offloads activations only together with checkpointing; use recompute \"full\"");
}

/// Returns every reason why torchtune's single-device and FSDP2 recipes cannot run `plan`.
std::vector<Problem> check_torchtune(const Scenario& scenario, const Plan& plan) {
  FrameworkCheck check("torchtune", scenario, plan);
  check_whole_layers(check, plan);
  const Offload offload = plan.replicas.offload;
  const bool uses_fsdp = plan.zero_stage == 3;
  check.reject_if(!uses_fsdp && (plan.dp > 1 || plan.zero_stage > 0), "plan.zero_stage",
                  "always uses FSDP on several GPUs; use 3");
  check.reject_if(
      offload != Offload::kNone && offload != (uses_fsdp ? Offload::kWeights : Offload::kOptimizer),
      "plan.offload", "offloads \"weights\" with FSDP, or the \"optimizer\" on one GPU");
  const BaseWeights weights = base_weights_of(scenario.training);
  check.reject_if(weights == BaseWeights::kInt8 || weights == BaseWeights::kGptqInt4,
                  "training.base_weights", "quantizes weights only to NF4; use \"nf4_double\"");
  return std::move(check).take();
}

/// Returns every reason why Unsloth, on one GPU or with DDP, cannot run `plan`.
std::vector<Problem> check_unsloth(const Scenario& scenario, const Plan& plan) {
  FrameworkCheck check("Unsloth", scenario, plan);
  check_whole_layers(check, plan);
  check.reject_if(plan.zero_stage > 0, "plan.zero_stage", "has neither ZeRO nor FSDP; use 0");
  check.reject_if(plan.replicas.offload != Offload::kNone, "plan.offload",
                  "offloads only activations; use offload_activations");
  return std::move(check).take();
}

/// Returns the reasons why DeepSpeed's engine, with the layers of Megatron-DeepSpeed, cannot run
/// `plan`.
std::vector<Problem> check_deepspeed_engine(const Scenario& scenario, const Plan& plan) {
  constexpr std::string_view kNoOverlap = "does not have this overlap; remove it";
  const bool is_current = scenario.traits.deepspeed_engine;
  FrameworkCheck check(is_current ? "DeepSpeed 0.19" : "DeepSpeed", scenario, plan);
  check.check_deepspeed_zero();
  check.reject_if(plan.pp > 1 && plan.zero_stage > 1, "plan.zero_stage",
                  "has no ZeRO-2 or ZeRO-3 in a pipeline; use zero_stage 1, or pp 1");
  check.reject_if(plan.schedule != kDefaultSchedule, "plan.schedule",
                  "does not have this schedule; use \"one_f_one_b\"");
  check.reject_if(plan.pp > 1 && plan.zero_stage == 1 && plan.overlap_grad_reduce,
                  "plan.overlap_grad_reduce", "turns this overlap off in a pipeline; remove it");
  check.reject_if(plan.replicas.overlap_param_gather, "plan.overlap_param_gather", kNoOverlap);
  check.reject_if(plan.tp_overlap == TensorOverlap::kRing, "plan.tp_overlap", kNoOverlap);
  check.reject_if(plan.recompute == Recompute::kModules || plan.recompute == Recompute::kByOperator,
                  "plan.recompute", "does not have this mode; use \"selective\" or \"full\"");
  check.reject_if(plan.cp > 1 && plan.cp_exchange != ContextExchange::kUlysses, "plan.cp_exchange",
                  "splits sequences only by all-to-all; use \"ulysses\"");
  check.reject_if(plan.cp > 1 && plan.tp * plan.pp > 1, "plan.cp",
                  "cannot combine Ulysses with tp or pp; use 1");
  const ExpertPlan& experts = plan.experts;
  check.reject_if(
      experts.ranks > 1 && plan.zero_stage > (scenario.traits.contiguous_gradients ? 2 : 1),
      "plan.zero_stage",
      "runs its MoE layer only up to ZeRO-2, which needs contiguous_gradients; use 1");
  check.reject_if(experts.dispatcher != ExpertPlan::Dispatcher::kAllToAll, "plan.dispatcher",
                  "does not have this dispatcher; use \"all_to_all\"");
  check.reject_if(experts.overlap, "plan.ep_overlap", kNoOverlap);
  check.reject_if(experts.shared_overlap, "plan.shared_expert_overlap", kNoOverlap);
  std::vector<Problem> problems = std::move(check).take();
  // With these stacks, --cpu-optimizer is imported as offload "optimizer" at every stage.
  if (!is_current)
    std::erase_if(problems, [](const Problem& problem) { return problem.path == "plan.offload"; });
  return problems;
}

}  // namespace

std::vector<Problem> check_framework(Framework framework, const Scenario& scenario,
                                     const Plan& plan) {
  switch (framework) {
    case Framework::kMegatron:
      return check_megatron(scenario, plan);
    case Framework::kTorchtitan:
      return check_torchtitan(scenario, plan, titan_version_for(scenario));
    case Framework::kAccelerate:
      return check_accelerate(scenario, plan);
    case Framework::kTorchtune:
      return check_torchtune(scenario, plan);
    case Framework::kUnsloth:
      return check_unsloth(scenario, plan);
    case Framework::kAny:
      if (scenario.software.framework == framework &&
          (scenario.traits.deepspeed_engine || scenario.software.name == "Megatron-DeepSpeed"))
        return check_deepspeed_engine(scenario, plan);
  }
  return {};
}

std::vector<Problem> reasons_not_to_run(Framework framework, const Scenario& scenario,
                                        const Plan& plan) {
  // Without model parallelism, a vision-language model can run the same plans as its text model.
  if (composition_of(scenario.model).text_model && is_data_parallel_only(framework))
    return reasons_not_to_run(framework, with_text_model(scenario), plan);
  std::vector<Problem> problems = check_framework(framework, scenario, plan);
  // These tools split sequences with their own code, which does not have the Trainer's limits.
  const bool has_own_cp = framework == Framework::kAccelerate && scenario.plan.cp > 1 &&
                          is_listed(scenario.imported_from, "axolotl llama-factory ms-swift");
  std::erase_if(problems, [&](const Problem& problem) {
    if (problem.path == "plan.cp" ||
        (problem.path == "plan.cp_exchange" && plan.cp_exchange == scenario.plan.cp_exchange))
      return has_own_cp;
    return !problem.path.starts_with("plan") && problem.path != "training.base_weights";
  });
  FrameworkCheck ignored(kMegatronVersion, scenario, plan);
  ignored.reject_if(
      framework == Framework::kMegatron && megatron_ignores_tp_overlap(scenario, plan),
      "plan.tp_overlap", "turns this overlap off for a model with latent attention; remove it");
  for (Problem& problem : std::move(ignored).take()) problems.push_back(std::move(problem));
  return problems;
}

std::vector<Problem> problems_outside_plan(const Scenario& scenario) {
  std::vector<Problem> problems = check_framework(scenario.software.framework, scenario, Plan());
  std::erase_if(problems, [](const Problem& problem) { return problem.path.starts_with("plan"); });
  return problems;
}

bool adds_framework_problem(Framework framework, const Scenario& job, const Scenario& changed) {
  const std::vector<Problem> known = check_framework(framework, job, job.plan);
  return std::ranges::any_of(check_framework(framework, changed, changed.plan),
                             [&](const Problem& problem) {
                               return std::ranges::count(known, problem.path, &Problem::path) == 0;
                             });
}

}  // namespace stepcast
