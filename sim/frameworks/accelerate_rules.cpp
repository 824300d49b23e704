#include "sim/frameworks/accelerate_rules.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/frameworks/framework_check.h"
#include "sim/model/composition.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"

namespace stepcast {
namespace {

class AccelerateCheck : public FrameworkCheck {
 public:
  AccelerateCheck(const Scenario& scenario, const Plan& plan)
      : FrameworkCheck("Hugging Face's Trainer", scenario, plan),
        uses_deepspeed_(!scenario.traits.fsdp2) {}

  void run() {
    if (!check_common_features(uses_deepspeed_)) return;
    check_training();
    if (training_.adapters) check_adapters(*training_.adapters);
    if (is_dpo(training_)) check_dpo();
    check_parallelism();
    if (plan_.cp > 1) check_context_parallelism();
    uses_deepspeed_ ? check_deepspeed() : check_ddp_and_fsdp();
    if (runs_on_cpus(scenario_)) check_cpus();
  }

 private:
  bool uses_fsdp1() const { return !uses_deepspeed_ && scenario_.traits.fsdp_keeps_layer_inputs; }

  void check_training() {
    const NumberFormats& formats = training_.formats;
    const std::string& optimizer = training_.optimizer;
    reject_if(size_of(training_.precision) == 1, "training.precision",
              "is not exported for FP8 or FP4; use \"bf16\"");
    reject_if(optimizer != "adam" && optimizer != "adamw" &&
                  (uses_deepspeed_ || (optimizer != "adam_8bit" && optimizer != "adafactor")),
              "training.optimizer",
              "can be exported only with adam or adamw, or, without DeepSpeed, with adam_8bit or "
              "adafactor");
    reject_if(!formats.master_weights && (uses_deepspeed_ || training_.precision != Dtype::kBf16),
              "training.master_weights",
              "trains without master weights only in bf16 and without DeepSpeed; remove it");
    const StateDtype state = formats.master_weights ? StateDtype::kFp32 : StateDtype::kBf16;
    reject_if(formats.moments.value_or(state) != state && training_.optimizer != "adam_8bit",
              "training.moment_dtype",
              "keeps the moments in the dtype of the master weights; remove it");
    reject_if(!uses_deepspeed_ && formats.gradients.value_or(state) != state,
              "training.gradient_dtype", "keeps gradients in the dtype of the weights; remove it");
    reject_if(scenario_.stack.captured || scenario_.traits.layer_graphs, "stack.launch",
              "is not exported with CUDA graphs; use \"eager\"");
  }

  void check_adapters(const Adapters& adapters) {
    const bool has_experts = model_.experts.are_used() && adapters.on_experts;
    const auto has_target = [&](std::string_view names) {
      return std::ranges::any_of(
          adapters.targets, [&](const std::string& target) { return is_listed(target, names); });
    };
    reject_if(has_target("linear_q* linear_kv* linear_proj") ||
                  (has_target("linear_fc*") && !training_.images),
              "training.adapters", "needs PEFT's names of the targets, such as q_proj");
    // Transformers stores each projection of all experts in a single parameter, with gate_proj and
    // up_proj fused. Reject adapter targets that assume separate linear modules for each expert.
    reject_if((has_experts && has_target("all_linear gate_proj up_proj down_proj gate_up_proj")) ||
                  (model_.modules.empty() && has_target("w1 w2 w3")) ||
                  has_target("experts.gate_proj") ||
                  (model_.gated_mlp && has_target("experts.up_proj")),
              "training.adapters",
              "adapts routed experts only as experts.gate_up_proj and experts.down_proj; name "
              "these, and set on_experts to false");
    reject_if(has_target("experts.*") && adapters.dropout > 0, "training.adapters",
              "has no dropout for adapters on routed experts; remove it");
    reject_if(adapters.base_weights == BaseWeights::kGptqInt4, "training.adapters",
              "is not exported with base_weights \"gptq_int4\", which need a quantized checkpoint; "
              "use \"nf4\"");
    reject_if(adapters.base_weights != BaseWeights::kUnquantized && has_experts,
              "training.adapters",
              "does not quantize experts with bitsandbytes; set on_experts to false");
    reject_if(adapters.quantized_experts, "training.adapters",
              "does not quantize experts with bitsandbytes; remove quantized_experts");
    // Of the quantized formats, only bitsandbytes' 4 bits can be stored in floating-point tensors.
    reject_if(adapters.base_weights == BaseWeights::kGptqInt4 && plan_.zero_stage == 3,
              "plan.zero_stage",
              "cannot shard a GPTQ or AWQ checkpoint; use 0, or the unquantized checkpoint with "
              "base_weights \"nf4\"");
    reject_if(adapters.base_weights == BaseWeights::kInt8 && plan_.zero_stage == 3,
              "plan.zero_stage", "cannot shard 8-bit base weights; use 0, or base_weights \"nf4\"");
  }

  void check_dpo() {
    reject_if(has_lengths(training_) && training_.lengths->batching != Batching::kPadded &&
                  training_.lengths->batching != Batching::kPaddedToMax,
              "training.batching", "is exported for DPO with padding only; use \"padded\"");
    const bool has_liger = scenario_.software.chunked_loss && scenario_.traits.fused_norm;
    reject_if(training_.loss == Loss::kFused || (has_liger && is_chunked(training_.loss)),
              "training.loss", "is exported for DPO without Liger's losses; use \"plain\"");
  }

  void check_parallelism() {
    check_data_parallel_only("is exported with data and context parallelism only; use 1",
                             /*allows_cp=*/true);
    constexpr std::string_view kAllOrNone = "offloads all saved activations or none; remove it";
    reject_if(!replicas_.offload_modules.empty(), "plan.offload_modules", kAllOrNone);
    reject_if(replicas_.offload_limit > Bytes(0), "plan.offload_limit", kAllOrNone);
  }

  void check_context_parallelism() {
    using enum ContextExchange;
    const ContextExchange exchange = plan_.cp_exchange;
    const bool has_exchange =
        uses_deepspeed_ ? exchange == kUlysses : exchange == kRing || exchange == kAllGather;
    reject_if(
        !has_exchange, "plan.cp_exchange",
        "needs \"ulysses\" under DeepSpeed, and \"ring\" or \"all_gather\" under FSDP2; change it");
    if (!has_exchange) return;
    reject_if(plan_.rank_order.find("dp") < plan_.rank_order.find("cp"), "plan.rank_order",
              "splits a sequence among neighboring ranks; remove it");
    reject_if(!uses_deepspeed_ && plan_.zero_stage == 0, "plan.zero_stage",
              "has no context parallelism under DDP; use 3 (FSDP)");
    const auto require = [&](bool holds, std::string_view what) {
      reject_if(!holds, "plan.cp",
                "splits sequences only " + std::string(what) + "; use 1 otherwise");
    };
    require(!runs_on_cpus(scenario_), "on GPUs");
    require(!uses_fsdp1(), "with FSDP2 or DeepSpeed, not with FSDP1");
    require(size_of(training_.precision) < 4, "in 16 bits, with fused attention kernels");
    require(!training_.images || training_.images->count == 0, "without images");
    require(has_plain_attention(),
            "for models with RMSNorm, RoPE and the same plain attention in every layer");
    // Both forms drop the attention mask. Only Ulysses can call FlashAttention, which needs none.
    const bool is_flattened = has_lengths(training_) && !training_.lengths->pads() &&
                              training_.lengths->masks_documents();
    require(!(is_flattened || slides_window(scenario_)) || uses_deepspeed_,
            "with the stack's sharding \"deepspeed\", if samples are packed or "
            "attention has a sliding window");
    if (!uses_deepspeed_)
      return require(plan_.sharers() == plan_.dp * plan_.cp ||
                         (plan_.sharers() > plan_.cp && plan_.sharers() % plan_.cp == 0),
                     "if shard_group is a multiple of cp, and larger");
    require(plan_.zero_stage == 3,
            "with zero_stage 3, since lower stages multiply the gradients by cp");
    require(!is_flattened || plan_.micro_batch_size == 1,
            "with micro_batch_size 1, if samples are packed");
  }

  /// Returns whether tokens interact only in a call of attention that Accelerate can intercept.
  /// Older models, such as GPT-2 and GPT-NeoX, lack the names or the arguments on which it relies.
  bool has_plain_attention() const {
    const auto is_plain = [](const LayerRun& run) {
      return run.mixer == Mixer::kAttention && run.chunk == 0 && run.compress_ratio == 0 &&
             run.head_dim == 0 && run.blocks.empty();
    };
    return model_.norm == Norm::kRmsNorm &&
           model_.position_embedding == PositionEmbedding::kRotary &&
           !model_.latent_attention.is_used() && !model_.attention_sinks &&
           !model_.indexer.is_used() && std::ranges::all_of(model_.layer_runs, is_plain);
  }

  void check_ddp_and_fsdp() {
    reject_if(plan_.zero_stage == 1 || plan_.zero_stage == 2, "plan.zero_stage",
              "has ZeRO-1 and ZeRO-2 only through DeepSpeed; use 3 (FSDP), or set the stack's "
              "sharding to \"deepspeed\"");
    reject_if(replicas_.offload != Offload::kNone && replicas_.offload != Offload::kWeights,
              "plan.offload",
              "can offload FSDP's weights, gradients and optimizer state only together; use "
              "\"weights\", or set the stack's sharding to "
              "\"deepspeed\"");
    if (plan_.zero_stage != 3) return;
    reject_if(replicas_.reshard_after_forward && !replicas_.reshard_root, "plan.reshard_root",
              "reshards the embedding and the head like the layers; remove it");
    reject_if(replicas_.bucket_elements > 0, "plan.bucket_elements",
              "always reduces FSDP's gradients layer by layer, not in buckets; remove it");
    if (training_.optimizer != "adam_8bit") return;
    reject_if(uses_fsdp1(), "training.optimizer",
              "is exported with FSDP2, which cannot shard the state of 8-bit Adam; use adamw");
    reject_if(!uses_fsdp1(), "plan.zero_stage",
              "shards the state of 8-bit Adam only with FSDP1, not with FSDP2; use 0");
  }

  void check_cpus() {
    reject_if(uses_deepspeed_, "stack.sharding",
              "is exported for CPUs without DeepSpeed; use \"fsdp2\"");
    reject_if(training_.loss == Loss::kFused, "training.loss",
              "has no Liger kernels for CPUs; use \"plain\" or \"chunked\"");
    if (plan_.zero_stage != 3) return;
    reject_if(scenario_.traits.fused_norm, "plan.zero_stage",
              "is exported for FSDP on CPUs without torch.compile; use 0, or turn the stack's "
              "compile off");
    reject_if(plan_.sharers() < plan_.dp, "plan.shard_group",
              "is exported for CPUs without HSDP; remove it");
  }

  void check_deepspeed() {
    check_deepspeed_zero();
    if (training_.precision == Dtype::kBf16 &&
        traits_for(training_, scenario_.traits).fp32_gradients) {
      reject_if(plan_.zero_stage == 0, "plan.zero_stage",
                "has fp32 gradients of bf16 weights under DeepSpeed only with ZeRO; use 1");
      // DeepSpeed then runs its BF16_Optimizer, which ignores overlap_comm.
      reject_if(
          plan_.zero_stage == 1 && replicas_.offload == Offload::kNone && plan_.overlap_grad_reduce,
          "plan.overlap_grad_reduce",
          "has no such overlap for fp32 gradients under DeepSpeed's ZeRO-1; remove it");
    }
    reject_if(replicas_.shard_group > 0 && replicas_.shard_group < plan_.dp * plan_.cp,
              "plan.shard_group", "has HSDP only with FSDP; set the stack's sharding to \"fsdp2\"");
  }

  bool uses_deepspeed_;
};

}  // namespace

bool slides_window(const Scenario& scenario) {
  return std::ranges::any_of(scenario.model.layer_runs, [&](const LayerRun& run) {
    return run.window > 0 && run.window < scenario.training.seq_len;
  });
}

std::vector<Problem> check_accelerate(const Scenario& scenario, const Plan& plan) {
  if (composition_of(scenario.model).text_model)
    return check_accelerate(with_text_model(scenario), plan);
  AccelerateCheck check(scenario, plan);
  check.run();
  return std::move(check).take();
}

}  // namespace stepcast
