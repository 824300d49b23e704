#include "sim/predict/described/described_facts.h"

#include <cmath>
#include <utility>

#include "sim/base/messages/audience.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/english_list.h"
#include "sim/base/text/human_text.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/plan_summary.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/plan/step_flops.h"
#include "sim/predict/described/assumptions.h"
#include "sim/predict/described/feature_facts.h"
#include "sim/predict/described/input_warnings.h"
#include "sim/predict/described/workload_regime.h"
#include "sim/scenario/rank_placement.h"
#include "sim/scenario/stack_domain.h"

namespace stepcast {
namespace {

/// Formats the model's size, such as "46.7 B parameters (12.88 B active per token)".
std::string model_size_text(const Model& model, const WorkloadFacts& facts) {
  std::string all = parameters_text(facts.parameters);
  if (!model.experts.are_used()) return all;
  return all + " (" + parameter_count_text(active_parameters(model)) + " active per token)";
}

std::string adapters_name(const Adapters& adapters) {
  // A file that omits its targets adapts far fewer modules than the flags do.
  const bool names_targets = adapters.targets == Adapters().targets;
  return std::string(adapters.base_weights == BaseWeights::kUnquantized ? "LoRA" : "QLoRA") +
         " of rank " + std::to_string(adapters.rank) +
         (names_targets ? " on " + joined_with_and(adapters.targets) : "");
}

std::string workload_remark(const Model& model, const Adapters* adapters) {
  std::string text;
  if (model.experts.are_used())
    text = "MoE with " + count_text(static_cast<double>(active_parameters(model))) +
           " active parameters";
  return adapters ? text + (text.empty() ? "" : ", ") + adapters_name(*adapters) : text;
}

/// Returns a description of the LoRA adapters, such as ", LoRA of rank 16 trains 41.94 M
/// parameters", or "" without adapters.
std::string adapters_text(const Adapters* adapters, const WorkloadFacts& facts) {
  if (!adapters) return "";
  return ", " + adapters_name(*adapters) + " trains " + parameters_text(facts.trainable_parameters);
}

void add_plan(const Scenario& scenario, StepFacts& facts) {
  const Plan& plan = scenario.plan;
  facts.plan = to_text(plan);
  facts.plan_summary = plan_summary(plan, scenario.traits.deepspeed_engine);
  facts.description = model_size_text(scenario.model, facts) +
                      adapters_text(scenario.training.adapters.get(), facts) + ", " +
                      shown_fields(facts.plan) + ", global batch " + facts.batch + ", " +
                      facts.precision_name;
  facts.configuration = {{"tp", plan.tp}, {"pp", plan.pp}, {"dp", plan.dp}};
  if (plan.cp > 1) facts.configuration.push_back({"cp", plan.cp});
  facts.configuration.push_back({"micro_batch_size", plan.micro_batch_size});
  // Report the MoE load imbalance, because it affects the prediction: every rank is simulated as if
  // its experts received as many tokens as those of the most loaded rank.
  const double load = fullest_rank(scenario.training.expert_load.get(), scenario.model.experts,
                                   ExpertGrid(plan).ranks, plan.experts.capacity_factor);
  if (load == 1) return;
  facts.description +=
      ", the most loaded rank has " + number_text(load, 3) + " times the mean expert load";
  facts.configuration.push_back({"fullest_rank_over_mean", load});
}

std::vector<Note> plan_warnings(const Scenario& scenario) {
  std::vector<Note> warnings;
  if (std::string text = stack_warning(scenario); !text.empty())
    warnings.push_back(
        warning_note("stack_beyond_fit", std::move(text), {{"stack", scenario.stack.name}}));
  const auto check_fp8_scaling = [&](const DeviceProfile& profile) {
    const ScaleRecipe recipe = scenario.training.formats.recipe;
    if (scenario.training.precision != Dtype::kFp8 || !has_other_fp8_scaling(profile, recipe))
      return;
    warnings.push_back(warning_note(
        "other_fp8_scaling",
        "device profile \"" + profile.name + "\" timed FP8 GEMMs with the scaling \"" +
            provenance_of(profile, kFp8ScalingKey) + "\", but this job uses \"" +
            fp8_scaling_name(recipe) +
            "\", whose speed differs; time this job's kernels (stepcast profile --for)",
        {{"device_profile", profile.name}}));
  };
  check_fp8_scaling(scenario.device_profile);
  for (const DeviceKind& kind : scenario.further_devices) check_fp8_scaling(kind.device_profile);
  // Warn that the prediction for top_k and sign gradient compression may be optimistic. stepcast
  // assumes fused, memory-bound compression kernels, but the only published measurement is many
  // times slower (tools/manual/accuracy.md).
  if (const std::string& method = scenario.plan.gradient_compression.method;
      method == "top_k" || method == "sign")
    warnings.push_back(warning_note(
        "fused_compression",
        method + " is modeled with fused kernels. In plain PyTorch it was measured slower than no "
                 "compression (Vogels et al. 2019): benchmark your implementation first",
        {{"method", method}}));
  // Warn about tensor- and expert-parallel groups that span nodes, but only if they are too large
  // for one node. A smaller group that spans nodes is likely an input error, which input_warnings()
  // and `stepcast check` report.
  for (const CrossingGroups& groups : crossing_groups(scenario))
    if (!groups.fits_a_node)
      warnings.push_back(warning_note(
          "groups_larger_than_node",
          groups.name + "s (" + groups.field + " = " + std::to_string(groups.degree) +
              ") are larger than a node (NVLink domain), so they communicate over the "
              "network in every layer",
          {{"path", "plan." + groups.field}, {"degree", std::to_string(groups.degree)}}));
  return warnings;
}

}  // namespace

WorkloadFacts described_workload(const Scenario& scenario) {
  const Model& model = scenario.model;
  const Training& training = scenario.training;
  const auto [all_flops, causal_flops] = step_flops_by_mask(model, training);
  WorkloadFacts facts{
      .model = model.name,
      .unit = counted_in(model),
      .batch = batch_text(model, training),
      .global_batch_size = training.global_batch_size,
      .seq_len = training.seq_len,
      .tokens = step_tokens(model, training),
      .samples = step_samples(training),
      .parameters = count_parameters(model).total,
      .trainable_parameters = trainable_parameters(model, training),
      .model_flops = all_flops,
      .causal_flops = causal_flops,
      .precision = training.precision,
      .precision_name = std::string(precision_name(training.precision, training.formats.recipe)),
      .checkpoint_bytes = checkpoint_bytes(model, scenario.plan, training, scenario.traits),
      .memory_assumptions = {},
      .remark = workload_remark(model, training.adapters.get())};
  add_memory_assumptions(scenario, facts);
  return facts;
}

StepFacts described_step(const Scenario& scenario) {
  StepFacts facts;
  static_cast<WorkloadFacts&>(facts) = described_workload(scenario);
  add_plan(scenario, facts);
  for (const auto facts_of : {teacher_facts, dpo_facts, image_facts, length_facts})
    if (std::optional<FeatureFacts> feature = facts_of(scenario))
      facts.features.push_back(std::move(*feature));
  facts.regime = workload_regime(scenario, scenario.plan);
  facts.stack_grade = stack_grade(scenario);
  facts.stack_sigma = stack_sigma(scenario);
  // Increase the prediction's uncertainty if MoE routing is not forced to be balanced. The load
  // imbalance is then a guess, and varies between checkpoints and data sets.
  constexpr double kSigmaOfRouting = 0.2;
  if (is_natural_routing(scenario.training.expert_load.get()) && scenario.plan.experts.ranks > 1)
    facts.stack_sigma =
        std::sqrt(facts.stack_sigma * facts.stack_sigma + kSigmaOfRouting * kSigmaOfRouting);
  for (const Note& warning : plan_warnings(scenario)) facts.coded_warnings.push_back(warning);
  facts.doubts = input_warnings(scenario);
  facts.is_fine_tuning = scenario.training.adapters || scenario.run.counts_epochs();
  facts.microbatches_differ = microbatches_differ(scenario.training);
  facts.overlaps_expert_dispatch = scenario.plan.experts.overlap;
  return facts;
}

}  // namespace stepcast
