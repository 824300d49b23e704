#include "sim/predict/described/described_facts.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "sim/base/messages/audience.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/english_list.h"
#include "sim/base/text/human_text.h"
#include "sim/frameworks/framework_check.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/adapters.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/job_kernels.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/plan/plan_summary.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/plan/step_flops.h"
#include "sim/predict/described/feature_facts.h"
#include "sim/predict/facts.h"
#include "sim/scenario/rank_placement.h"
#include "sim/scenario/scenario.h"
#include "sim/scenario/stack_domain.h"
#include "sim/topology/device_labels.h"
#include "sim/workload/step_facts.h"

namespace stepcast {
namespace {

// Lists the assumptions behind the memory estimate of a fine-tuning run, for display in reports.
// They cover settings that change memory use by over 10 % and that users often overlook: the dtypes
// in which a model is loaded, and optional kernel packages.

struct AssumedSetting {
  std::string summary = {};  ///< the assumed setting, or empty if nothing is assumed
  /// A hint for the user: either an alternative value with the field that selects it, such as
  /// "bf16: training.adapters.upcast_frozen=false", or a caveat about the assumption.
  std::string remark = {};
};

/// Names an alternative, and for the command line the `setting` that selects it.
std::string other_training(const std::string& what, const std::string& setting) {
  return what + or_for_buyer(or_for_form(": " + setting));
}

AssumedSetting assumed_weights(const Scenario& scenario) {
  const Training& training = scenario.training;
  // Report no assumption for fp32 training or for DeepSpeed, which casts the model itself. In both
  // cases the dtype in which the weights are loaded does not affect memory.
  if (size_of(training.precision) == 4 || !scenario.traits.fsdp2) return {};
  if (training.adapters) {
    const bool is_quantized = training.adapters->base_weights != BaseWeights::kUnquantized;
    const std::string weights = is_quantized ? "embedding and norm weights" : "frozen weights";
    if (training.adapters->upcast_frozen)
      return {weights + " loaded in fp32",
              other_training("bf16", "training.adapters.upcast_frozen=false")};
    return {weights + " loaded in 16 bits", other_training("fp32, as TRL loads them without dtype",
                                                           "training.adapters.upcast_frozen=true")};
  }
  if (training.formats.master_weights)
    return {"weights loaded in fp32", other_training("bf16", "training.master_weights=false")};
  return {"weights loaded and trained in bf16",
          other_training("fp32, as TRL loads them without dtype", "training.master_weights=true")};
}

AssumedSetting assumed_loss(const Scenario& scenario) {
  const Training& training = scenario.training;
  if (!head_of(scenario.model) || training.teacher) return {};
  const LossDescription& form = description_of(loss_form_of(training, scenario.traits));
  std::string remark = is_chunked(form.kind)
                           ? "some tokens at a time"
                           : std::to_string(form.bytes_per_logit()) + " bytes per 16-bit logit";
  remark += or_for_buyer(or_for_form(", as training.loss=" + std::string(form.name)));
  if (is_data_parallel_only(scenario.software.framework))
    remark +=
        "; " + (form.kind != Loss::kPlain
                    ? other_training("the Trainer's own", "training.loss=plain")
                : is_dpo(training) ? other_training("Liger's", "training.loss=chunked")
                                   : other_training("SFTTrainer's", "training.loss=chunked_nll"));
  return {std::string(form.text), remark};
}

/// Returns the kernels at `sites` that are not the fused ones, and how to get those.
AssumedSetting slow_kernels(const Scenario& scenario, std::initializer_list<KernelSite> sites) {
  std::vector<std::string> texts, fixes;
  for (const KernelRule* const rule :
       job_kernel_rules(scenario.model, layer_types(scenario.model), scenario.plan,
                        scenario.training, scenario.traits))
    if (std::ranges::count(sites, rule->site) > 0) {
      texts.emplace_back(rule->text);
      fixes.emplace_back(rule->fix);
    }
  return {joined_with_and(texts), joined_with_and(fixes)};
}

AssumedSetting assumed_attention(const Scenario& scenario) {
  const Traits& traits = scenario.traits;
  if (!traits.flash_attention && !traits.efficient_attention)
    return {"eager attention, which saves its scores", "SDPA: stack.attention=cudnn or efficient"};
  AssumedSetting setting = slow_kernels(scenario, {KernelSite::kAttention});
  if (setting.summary.empty() && scenario.model.attention_sinks &&
      traits.attn_implementation == AttentionApi::kSdpa)
    return {"FlexAttention, since SDPA has no sinks",
            "Transformers' default: stack.attention=unfused"};
  setting.remark += or_for_buyer(or_for_form(": stack.attn_implementation"));
  return setting;
}

AssumedSetting assumed_linear_attention(const Scenario& scenario) {
  const Model& model = text_model_of(scenario.model);
  AssumedSetting slow = slow_kernels(scenario, {KernelSite::kScan, KernelSite::kConvolution});
  if (!slow.summary.empty() || (!model.mamba.is_used() && !model.delta_rule.is_used())) return slow;
  return {std::string("the packages ") +
              (model.mamba.is_used() ? "mamba-ssm" : "flash-linear-attention") +
              " and causal-conv1d",
          "without them: stack.linear_attention=torch"};
}

AssumedSetting assumed_experts(const Scenario& scenario) {
  const Adapters* const adapters = scenario.training.adapters.get();
  if (!adapters || !scenario.model.experts.are_used()) return {};
  if (adapters->on_experts)
    return {"routed experts are linear modules to PEFT and bitsandbytes",
            other_training("not in Transformers 5", "training.adapters.on_experts=false")};
  if (adapters->quantized_experts) return {};
  return {"routed experts are no linear modules to PEFT and bitsandbytes, as in Transformers 5",
          other_training("4", "training.adapters.on_experts=true")};
}

AssumedSetting assumed_accumulation(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const bool accumulates = scenario.training.global_batch_size > plan.dp * plan.micro_batch_size;
  if (plan.zero_stage != 3 || plan.sharers() == 1 || !scenario.traits.fsdp2 || !accumulates ||
      scenario.training.adapters || scenario.software.framework != Framework::kAccelerate)
    return {};
  if (plan.replicas.defer_grad_sync.value_or(scenario.traits.defer_grad_sync))
    return {"gradients accumulate unsharded",
            "the Trainer's sync_each_batch: plan.defer_grad_sync=false"};
  return {"the Trainer's sync_each_batch", "without it: plan.defer_grad_sync=true"};
}

/// Returns the note that tells the user what the memory prediction assumes about PyTorch's caching
/// allocator. In its text, the factor 1.7 comes from axolotl's gpt-oss examples, and 1.8 from
/// LLaMA-Factory's issue 4772.
AssumedSetting assumed_allocator(const Scenario& scenario) {
  if (scenario.traits.fsdp2 && scenario.plan.replicas.offload == Offload::kWeights)
    return {"the allocator reuses freed blocks",
            "runs with FSDP's offload reserved up to 1.7 times as much; the cause is unknown"};
  return {"the allocator reuses freed blocks",
          "how many it caches while the GPU has space is unknown; nvidia-smi showed up to 1.8 "
          "times as much"};
}

/// Adds the assumption `topic` about those of `rules` that have a name, followed by `remark`.
/// In its summary, `brief` follows them instead.
void add_defaults_assumption(const char* topic, const std::vector<const DefaultRule*>& rules,
                             const char* brief, const std::string& remark, WorkloadFacts& facts) {
  std::vector<std::string> names, settings;
  for (const DefaultRule* const rule : rules) {
    if (rule->what.empty()) continue;
    names.push_back(rule->what);
    settings.push_back(rule->path + "=" + rule->value);
  }
  if (names.empty()) return;
  facts.memory_summaries.push_back(joined_with_and(names) + brief);
  facts.memory_assumptions.push_back(
      {topic, joined_with_and(names) + remark +
                  or_for_buyer(or_for_form(" (it has " + joined_with_and(settings) + ")"))});
}

/// Adds the assumptions behind the scenario's memory estimate, and their summaries, to `facts`.
/// Most are added only for a software stack for fine-tuning.
void add_memory_assumptions(const Scenario& scenario, WorkloadFacts& facts) {
  const Software& software = scenario.software;
  const std::string& release = software.defaults->release;
  add_defaults_assumption("recipe", software.taken, "", ", as in the recipes of " + release, facts);
  add_defaults_assumption("tuned", software.untuned, " (off by default)",
                          ", off by default in " + release, facts);
  const bool fine_tunes = is_data_parallel_only(software.framework);
  const std::pair<const char*, AssumedSetting> topics[] = {
      {"weights", assumed_weights(scenario)},
      {"loss", assumed_loss(scenario)},
      {"attention", assumed_attention(scenario)},
      {"linear_attention", assumed_linear_attention(scenario)},
      {"kernels",
       slow_kernels(scenario, {KernelSite::kPatches, KernelSite::kExperts, KernelSite::kStreams})},
      {"experts", assumed_experts(scenario)},
      {"accumulation", assumed_accumulation(scenario)},
      {"allocator", assumed_allocator(scenario)}};
  for (const auto& [topic, setting] : topics) {
    if (setting.summary.empty() || (!fine_tunes && std::string_view(topic) != "loss")) continue;
    facts.memory_assumptions.push_back({topic, setting.summary + " (" + setting.remark + ")"});
    facts.memory_summaries.push_back(setting.summary);
  }
}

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

std::string workload_remark(const Model& model, const Plan& plan, const Training& training) {
  const Adapters* const adapters = training.adapters.get();
  std::string text;
  if (model.experts.are_used())
    text = "MoE with " + count_text(static_cast<double>(active_parameters(model))) +
           " active parameters";
  if (natural_routing(training.expert_load.get(), model.experts) &&
      !plan.experts.has_static_shapes())
    text += ", natural routing";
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
  const ExpertLoad* const load = scenario.training.expert_load.get();
  const RoutingPreset* const preset = natural_routing(load, scenario.model.experts);
  const double busiest = rank_loads(load, scenario.model, plan, false).busiest;
  if (busiest == 1) return;
  facts.routing = std::string(preset ? preset->text : "as stated") + ": the busiest rank has " +
                  number_text(busiest, 3) + " times its share";
  facts.configuration.push_back({"fullest_rank_over_mean", busiest});
  if (preset)
    facts.configuration.push_back(
        {"routing", std::string(kRouterNames[static_cast<std::size_t>(preset->router)])});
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
  if (const std::string& method = scenario.plan.gradient_compression.method;
      (method == "top_k" || method == "sign") && !scenario.traits.fused_compression)
    warnings.push_back(warning_note(
        "unfused_compression",
        method + " is timed as a loop in plain PyTorch. The only published measurement (Vogels et "
                 "al. 2019) was slower still: time your implementation",
        {{"method", method}}));
  // The bandwidths are from amd-cloud/results/PRIMUS_REPORT.md of
  // github.com/mit-orcd/amd-benchmarks.
  if (const std::int64_t gpus = scenario.num_gpus;
      vendor_of(scenario.topology.device) == "amd" && gpus >= 5 &&
      gpus <= std::min<std::int64_t>(7, scenario.topology.node.gpus))
    warnings.push_back(warning_note(
        "partial_amd_node",
        "one team measured RCCL's all-reduce at 45 GB/s on 5 to 7 MI355X, against 356 GB/s on 8; "
        "this is not modeled, so prefer 4 or 8 GPUs"));
  if (scenario.plan.cp >= 8)
    warnings.push_back(
        warning_note("wide_context_parallelism",
                     "published runs with cp of 8 took up to 1.8 times as long as simulated"));
  if (scenario.model.experts.are_used() && scenario.traits.fsdp2 &&
      scenario.plan.replicas.offload == Offload::kWeights)
    warnings.push_back(warning_note("offloaded_experts",
                                    "published runs of gpt-oss with FSDP2's CPU offload reserved "
                                    "up to 1.7 times the predicted memory"));
  if (scenario.network_profile.name == "nccl-slingshot" && scenario.plan.dp >= 512)
    warnings.push_back(warning_note(
        "large_slingshot_job",
        "on Slingshot, one site's steps on 512 GPUs and more took up to 2.5 times as long with "
        "smaller gradient buckets, where 1.4 times is predicted; time a few steps"));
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
      .remark = workload_remark(model, scenario.plan, training)};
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
  for (const Note& warning : plan_warnings(scenario)) facts.coded_warnings.push_back(warning);
  facts.is_fine_tuning = scenario.training.adapters || scenario.run.counts_epochs();
  facts.microbatches_differ = microbatches_differ(scenario.training);
  facts.overlaps_expert_dispatch = scenario.plan.experts.overlap;
  return facts;
}

Regime workload_regime(const Scenario& scenario, const Plan& plan) {
  const auto count = [](std::int64_t number) { return std::max(static_cast<double>(number), 1.0); };
  const auto flag = [](bool holds) { return holds ? 1.0 : 0.0; };
  const Training& training = scenario.training;
  Regime regime = cluster_regime(scenario, scenario.model.name);
  regime.parameters = count(count_parameters(scenario.model).total);
  regime.hidden_size = count(scenario.model.hidden_size);
  regime.seq_len = count(training.seq_len);
  regime.micro_batch_size = count(plan.micro_batch_size);
  regime.tp = count(plan.tp);
  regime.pp = count(plan.pp);
  regime.cp = count(plan.cp);
  regime.ep = count(plan.experts.ranks);
  regime.zero_stage = plan.dp * plan.cp > 1 ? static_cast<double>(plan.zero_stage) : 0;
  regime.experts = flag(scenario.model.experts.are_used());
  regime.low_precision = flag(size_of(training.precision) < size_of(Dtype::kBf16));
  regime.adapters = flag(training.adapters != nullptr);
  regime.offload = flag(plan.replicas.offload != Offload::kNone);
  regime.recompute = flag(plan.recompute == Recompute::kFull);
  return regime;
}

}  // namespace stepcast
