#include "sim/predict/described/assumptions.h"

#include <algorithm>
#include <utility>

#include "sim/base/messages/audience.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/adapters.h"
#include "sim/plan/objective.h"

namespace stepcast {
namespace {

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
  if (training.loss == Loss::kChunkedNll)
    return {"the chunked loss of TRL's SFTTrainer",
            other_training("the Trainer's own", "training.loss=plain")};
  if (training.loss == Loss::kChunked && scenario.traits.in_place_loss)
    return {"a loss that overwrites the logits",
            other_training("one that copies them", "training.loss=plain")};
  if (training.loss == Loss::kChunked)
    return {"a chunked loss kernel, such as Liger's",
            other_training("none", "training.loss=plain")};
  if (traits_for(training, scenario.traits).fused_loss)
    return {"a fused loss kernel", other_training("none", "training.loss=plain")};
  return {"a loss that holds all logits",
          is_dpo(training) ? other_training("Liger's", "training.loss=chunked")
                           : other_training("SFTTrainer's", "training.loss=chunked_nll")};
}

/// Returns the assumption about the attention kernel. SDPA does not support attention sinks, so a
/// model with sinks uses eager attention unless an optional package provides a fused kernel.
AssumedSetting assumed_attention(const Scenario& scenario) {
  const Traits& traits = scenario.traits;
  if (!traits.flash_attention && !traits.efficient_attention)
    return {"eager attention, which saves its scores", "SDPA: stack.attention=flash2 or efficient"};
  if (scenario.model.attention_sinks)
    return {"a package with fused attention for sinks", "without one: stack.attention=unfused"};
  return {};
}

AssumedSetting assumed_linear_attention(const Scenario& scenario) {
  const std::vector<LayerType> layers = layer_types(scenario.model);
  const auto recurrent = std::ranges::find_if(
      layers, [](const LayerType& layer) { return is_recurrent(layer.kind.used_mixer()); });
  if (recurrent == layers.end()) return {};
  const Mixer mixer = recurrent->kind.used_mixer();
  if (mixer == Mixer::kMamba2)
    return {"the package mamba-ssm", "the fallback needs more memory, and is not modeled"};
  if (mixer == Mixer::kKda)
    return {"the package flash-linear-attention",
            "the fallback needs more memory, and is not modeled"};
  if (scenario.traits.torch_delta_rule)
    return {"no flash-linear-attention, so the time is a lower bound",
            "with it: stack.linear_attention=fla"};
  return {"the package flash-linear-attention", "without it: stack.linear_attention=torch"};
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

}  // namespace

void add_memory_assumptions(const Scenario& scenario, WorkloadFacts& facts) {
  if (!is_data_parallel_only(scenario.software.framework)) return;
  const std::pair<const char*, AssumedSetting> topics[] = {
      {"weights", assumed_weights(scenario)},
      {"loss", assumed_loss(scenario)},
      {"attention", assumed_attention(scenario)},
      {"linear_attention", assumed_linear_attention(scenario)},
      {"experts", assumed_experts(scenario)},
      {"accumulation", assumed_accumulation(scenario)},
      {"allocator", assumed_allocator(scenario)}};
  for (const auto& [topic, setting] : topics) {
    if (setting.summary.empty()) continue;
    facts.memory_assumptions.push_back({topic, setting.summary + " (" + setting.remark + ")"});
    facts.memory_summaries.push_back(setting.summary);
  }
}

}  // namespace stepcast
