#include "sim/frameworks/framework_check.h"

#include <algorithm>
#include <string>

#include "sim/base/fields/assignment_text.h"
#include "sim/frameworks/megatron_rules.h"
#include "sim/model/composition.h"
#include "sim/model/layer_runs.h"
#include "sim/model/model_fields.h"
#include "sim/model/parts.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"
#include "sim/plan/weight_options.h"

namespace stepcast {
namespace {

constexpr std::string_view kNotExported = "cannot be configured for this; remove it";
constexpr std::string_view kNoSuchLayers = "is not exported for models with this feature";

}  // namespace

void FrameworkCheck::reject(std::string_view path, std::string_view reason) {
  std::string message;
  if (path.starts_with("plan.")) message = assignment_text(plan_fields(), plan_, path);
  if (path.starts_with("model.")) message = assignment_text(model_fields(), model_, path);
  if (path.starts_with("training.")) message = assignment_text(training_fields(), training_, path);
  message.append(": ").append(framework_).append(" ").append(reason);
  problems_.push_back(
      {.path = std::string(path), .message = std::move(message), .unsupported = true});
}

bool FrameworkCheck::check_common_features(bool under_deepspeed) {
  reject_if(training_.teacher != nullptr, "teacher", kNotExported);
  if (const WeightOptions* const weights = training_.smaller_weights.get()) {
    reject_if(weights->frozen_embedding || weights->frozen_layers > 0, "training.frozen",
              kNotExported);
    reject_if(weights->rounding.is_used(), "training.fake_quantization", kNotExported);
    reject_if(weights->sparse, "training.sparsity", kNotExported);
  }
  reject_if(training_.formats.fp8_activation_input, "training.fp8_activation_input", kNotExported);
  if (training_.formats.transpose_cache == false && plan_.zero_stage < 3) {
    // AMD's fork of Megatron-LM can drop the cache with any plan.
    if (scenario_.topology.device.generation.starts_with("cdna"))
      reject("training.fp8_transpose_cache", kNotExported);
    else
      reject("plan.zero_stage",
             "drops the FP8 transpose cache only with FSDP; use 3, or remove "
             "training.fp8_transpose_cache");
  }
  // Only Megatron-LM's precision-aware Adam stores remainders.
  const bool has_remainders = framework_ == kMegatronVersion &&
                              can_store_remainders(plan_, training_) &&
                              training_.optimizer.starts_with("adam");
  reject_if(training_.formats.master_remainders && has_remainders && plan_.zero_stage == 0,
            "plan.zero_stage", "has master_remainders only in its distributed optimizer; use 1");
  reject_if(training_.formats.master_remainders && !has_remainders, "training.master_remainders",
            kNotExported);
  reject_if(plan_.experts.fp8_dispatch, "plan.fp8_dispatch", kNotExported);
  if (const StagePlan* const stages = plan_.stages.get()) {
    reject_if(!stages->towers.empty(), "plan.towers", kNotExported);
    reject_if(stages->post_validation, "plan.post_validation", kNotExported);
  }
  check_common_replicas(under_deepspeed);
  if (!is_layer_stack(model_)) {
    if (training_.images)
      reject("training.images", "is exported only for text; --images 0 trains the text model");
    else
      reject("model.parts", "is exported only for transformer language models");
    return false;
  }
  reject_if(!model_.causal, "model.causal", "is exported only for causal language models");
  return true;
}

void FrameworkCheck::check_data_parallel_only(std::string_view reason, bool allows_cp) {
  reject_if(plan_.tp > 1, "plan.tp", reason);
  reject_if(plan_.pp > 1, "plan.pp", reason);
  reject_if(plan_.cp > 1 && !allows_cp, "plan.cp", reason);
  reject_if(plan_.experts.ranks > 1, "plan.ep", reason);
  reject_if(plan_.experts.tensor_ranks > 1, "plan.etp", reason);
  reject_if(plan_.experts.rank_capacity > 0, "plan.rank_capacity_factor", kNotExported);
  reject_if(plan_.experts.capacity_factor > 0, "plan.capacity_factor",
            "drops no tokens; remove it");
  reject_if(plan_.pp == 1 && plan_.schedule != kDefaultSchedule, "plan.schedule",
            "has no pipeline schedules; remove it");
  reject_if(plan_.recompute != Recompute::kNone && plan_.recompute != Recompute::kFull,
            "plan.recompute", "checkpoints all layers or none; use \"full\" or \"none\"");
  reject_if(plan_.replicas.overlap_param_gather, "plan.overlap_param_gather",
            "all-gathers weights right after the optimizer step; remove it");
}

void FrameworkCheck::check_pretraining_only() {
  constexpr std::string_view kPretrainingOnly =
      "is exported for pretraining only; remove it, or export the stack transformers";
  reject_if(training_.adapters != nullptr, "training.adapters", kPretrainingOnly);
  reject_if(base_weights_of(training_) != BaseWeights::kUnquantized, "training.base_weights",
            "has no quantized base weights; remove it, or use the stack transformers");
  reject_if(has_lengths(training_) && training_.lengths->batching != Batching::kConcatenated,
            "training.lengths", kPretrainingOnly);
  reject_if(is_dpo(training_), "training.objective", kPretrainingOnly);
}

void FrameworkCheck::check_common_replicas(bool under_deepspeed) {
  reject_if(plan_.servers.are_used(), "plan.servers", "has no parameter servers; remove them");
  reject_if(
      plan_.sites > 1, "plan.sites",
      "always reduces gradients over all replicas and cannot train sites separately; remove it");
  reject_if(plan_.gradient_compression.is_used(), "plan.gradient_compression", kNotExported);
  reject_if(replicas_.grad_reduction != GradReduction::kReduceScatter, "plan.grad_reduction",
            kNotExported);
  reject_if(
      replicas_.prefetch != ReplicaPlan().prefetch && !(under_deepspeed && replicas_.prefetch == 0),
      "plan.prefetch", kNotExported);
  reject_if(!replicas_.limit_all_gathers, "plan.limit_all_gathers", kNotExported);
  reject_if(replicas_.secondary_group > 0 && !under_deepspeed, "plan.secondary_group",
            kNotExported);
  reject_if(replicas_.quantized_weights && !under_deepspeed, "plan.quantized_weights",
            kNotExported);
  reject_if(replicas_.all_reduce_last_microbatch, "plan.all_reduce_last_microbatch", kNotExported);
  reject_if(scenario_.traits.pad_to_largest_expert, "stack.pad_to_largest_expert", kNotExported);
  const bool in_pipeline = pipelines_fsdp2(plan_, scenario_.traits);
  reject_if(replicas_.reshard_after_backward.value_or(!in_pipeline) == in_pipeline,
            "plan.reshard_after_backward", kNotExported);
}

void FrameworkCheck::check_peer_memory() {
  const Node& node = scenario_.topology.node;
  reject_if(node.gpus % plan_.tp != 0, "plan.tp_overlap",
            "overlaps only tensor-parallel groups that are inside a node; remove it");
  const bool is_bridged = plan_.tp == 2 && !node.mesh.empty();
  reject_if(node.intra == IntraNode::kPcie && !is_bridged &&
                !scenario_.topology.device.cuda_features().peer_to_peer,
            "plan.tp_overlap",
            "needs peer access for this overlap, which these GPUs lack; remove it");
}

void FrameworkCheck::check_gemm_alignment() {
  if (size_of(training_.precision) > 1) return;
  const bool is_mxfp8 = training_.formats.recipe == ScaleRecipe::kMxfp8;
  const std::int64_t multiple = is_mxfp8 ? 32 : 16;
  const auto require = [&](const char* name, std::int64_t width, std::int64_t ranks,
                           const char* path) {
    if (width % (multiple * ranks) == 0) return;
    const bool is_aligned = width % multiple == 0;
    reject(is_aligned ? path : "training.precision",
           "needs each rank's shard of " + std::string(name) + " (" + std::to_string(width) +
               ") to be a multiple of " + std::to_string(multiple) + " in this precision; use " +
               (is_aligned ? "fewer ranks, or \"bf16\"" : "\"bf16\""));
  };
  const Experts& experts = model_.experts;
  const std::int64_t etp = plan_.experts.tensor_ranks;
  require("hidden_size", model_.hidden_size, 1, "");
  require("num_heads * head_dim", model_.num_heads * model_.head_dim, plan_.tp, "plan.tp");
  if (!experts.are_used() || experts.every > 1 ||
      experts.dense_layers > training_.formats.full_precision_layers)
    require("ffn_hidden_size", model_.ffn_hidden_size, plan_.tp, "plan.tp");
  require("moe_ffn_hidden_size", experts.ffn_hidden_size, etp > 0 ? etp : plan_.tp,
          etp > 0 ? "plan.etp" : "plan.tp");
  require("the shared experts", experts.shared_ffn_hidden_size, plan_.tp, "plan.tp");
  const Mamba2& mamba = model_.mamba;
  const DeltaRule& rule = model_.delta_rule;
  if (mamba.is_used())
    require("Mamba's input projection",
            mamba.heads * (2 * mamba.head_dim + 1) + 2 * mamba.groups * mamba.state_dim, plan_.tp,
            "plan.tp");
  require("gated DeltaNet's input projection",
          2 * (rule.key_heads * rule.key_head_dim + rule.value_heads * (rule.value_head_dim + 1)),
          plan_.tp, "plan.tp");
  // If even the global batch is unaligned, no plan is at fault, and a search must not reject all.
  const std::int64_t rows = is_mxfp8 ? 32 : 8;
  const bool can_align = training_.global_batch_size * training_.seq_len % rows == 0;
  reject_if(plan_.micro_batch_size * training_.seq_len % (plan_.cp * rows) != 0,
            can_align ? "plan.micro_batch_size" : "training.seq_len",
            "needs micro_batch_size * seq_len / cp to be a multiple of 8 in FP8 and FP4, and of 32 "
            "in MXFP8; change one of them");
}

void FrameworkCheck::check_deepep(bool is_first_version) {
  const auto require = [&](bool holds, std::string_view what) {
    if (!holds)
      reject("plan.dispatcher",
             "runs it with DeepEP, which needs " + std::string(what) + "; use \"all_to_all\"");
  };
  const Topology& topology = scenario_.topology;
  const std::int64_t ranks = plan_.experts.ranks;
  const bool leaves_node = ranks > topology.node.gpus;
  const Dtype precision = training_.precision;
  require(precision == Dtype::kBf16 || size_of(precision) == 1, "activations in bf16");
  require(topology.node.intra != IntraNode::kPcie || (ranks == 2 && !topology.node.mesh.empty()),
          "NVLink between the GPUs of a node");
  require(!leaves_node || !uses_sockets(topology), "RDMA between nodes");
  // AMD's GPUs have a port of DeepEP, and no compute capability.
  const std::int64_t capability = find_generation(topology.device.generation).lowest_capability;
  require(capability == 0 || capability >= (is_first_version && !leaves_node ? 80 : 90),
          "Hopper or later, or in its first version a single node of Ampere");
  if (!is_first_version) return;
  // These sizes have both a row in Buffer.get_dispatch_config() and kernels (SWITCH_RDMA_RANKS).
  constexpr std::int64_t kRanks[] = {2, 4, 8, 16, 32, 64, 128, 144, 160};
  require(std::ranges::binary_search(kRanks, ranks),
          "an ep of 2, 4, 8, 16, 32, 64, 128, 144 or 160");
  require(has_deepep_hosts(scenario_, plan_), "8 GPUs on each host");
  const Experts& experts = model_.experts;
  require(experts.per_token <= 32, "at most 32 experts per token");
  // A token is copied as two halves of 16-byte vectors, and between nodes by whole warps.
  const std::int64_t width = experts.latent_size > 0 ? experts.latent_size : model_.hidden_size;
  require(width % (leaves_node ? 256 : 16) == 0,
          "a hidden size that is a multiple of 16, and of 256 between nodes");
}

void FrameworkCheck::check_deepspeed_zero() {
  reject_if(plan_.zero_stage == 0 && plan_.overlap_grad_reduce, "plan.overlap_grad_reduce",
            "cannot overlap the gradient all-reduce with DeepSpeed's ZeRO stage 0; remove it, or "
            "use zero_stage 1");
  reject_if(replicas_.offload == Offload::kOptimizer && plan_.zero_stage != 1, "plan.offload",
            "supports offload \"optimizer\" only with zero_stage 1; use zero_stage 1, or offload "
            "\"gradients\" with zero_stage 2 or 3");
  constexpr std::string_view kAlwaysReshards = "always reshards under ZeRO-3; remove it";
  reject_if(!replicas_.reshard_after_forward, "plan.reshard_after_forward", kAlwaysReshards);
  reject_if(!replicas_.reshard_root, "plan.reshard_root", kAlwaysReshards);
  reject_if(replicas_.defer_grad_sync == true, "plan.defer_grad_sync",
            "reduces DeepSpeed's sharded gradients in every microbatch; remove it");
}

void FrameworkCheck::check_pretraining_layers() {
  reject_if(model_.embedding_norm, "model.embedding_norm", kNoSuchLayers);
  reject_if(!model_.final_norm, "model.final_norm", kNoSuchLayers);
  reject_if(model_.token_types > 0, "model.token_types", kNoSuchLayers);
  reject_if(model_.num_labels > 0, "model.num_labels", kNoSuchLayers);
  reject_if(model_.pooler, "model.pooler", kNoSuchLayers);
  reject_if(model_.mlm_head, "model.mlm_head", kNoSuchLayers);
  reject_if(model_.nsp_head, "model.nsp_head", kNoSuchLayers);
  reject_if(model_.indexer.is_used(), "model.index_n_heads", kNoSuchLayers);
  reject_if(model_.grouped_output.is_used(), "model.o_groups", kNoSuchLayers);
  reject_if(model_.residual_streams > 1, "model.hc_mult", kNoSuchLayers);
  reject_if(model_.blocks != nullptr, "model.blocks", kNoSuchLayers);
  reject_if(!model_.norm_weights, "model.norm_weights", kNoSuchLayers);
  reject_if(model_.parallel_block, "model.parallel_block", kNoSuchLayers);
  reject_if(model_.attention_output_bias && !model_.linear_bias, "model.attention_output_bias",
            kNoSuchLayers);
  reject_if(model_.logits_bias, "model.logits_bias", kNoSuchLayers);
  reject_if(model_.moe_branch_norms, "model.moe_branch_norms", kNoSuchLayers);
  for (const LayerRun& run : model_.layer_runs)
    reject_if(run.head_dim > 0 || run.value_head_dim > 0 || run.keys_as_values, "model.layers",
              kNoSuchLayers);
  reject_if(model_.qk_norm == QkNorm::kAllHeads, "model.qk_norm", kNoSuchLayers);
  reject_if(model_.position_embedding == PositionEmbedding::kAlibi, "model.position_embedding",
            kNoSuchLayers);
  reject_if(model_.norm_bias != (model_.norm == Norm::kLayerNorm), "model.norm_bias",
            kNoSuchLayers);
  reject_if(model_.linear_bias && !model_.qkv_bias, "model.qkv_bias", kNoSuchLayers);
}

void FrameworkCheck::check_llama_like_layers() {
  reject_if(model_.activation != Activation::kSwiglu, "model.activation", kNoSuchLayers);
  reject_if(model_.attention_output_gate, "model.attention_output_gate", kNoSuchLayers);
  reject_if(model_.norm != Norm::kRmsNorm, "model.norm", kNoSuchLayers);
  reject_if(model_.position_embedding != PositionEmbedding::kRotary, "model.position_embedding",
            kNoSuchLayers);
  reject_if(model_.linear_bias, "model.linear_bias", kNoSuchLayers);
  reject_if(!model_.layer_runs.empty(), "model.layers", kNoSuchLayers);
  reject_if(model_.experts.latent_size > 0, "model.moe_latent_size", kNoSuchLayers);
  reject_if(model_.post_norms, "model.post_norms", kNoSuchLayers);
  reject_if(model_.logit_softcapping, "model.logit_softcapping", kNoSuchLayers);
  reject_if(model_.attention_sinks, "model.attention_sinks", kNoSuchLayers);
  reject_if(model_.more_predictions > 0, "model.mtp_num_layers", kNoSuchLayers);
}

bool has_deepep_hosts(const Scenario& scenario, const Plan& plan) {
  const Node& node = scenario.topology.node;
  const std::int64_t gpus = spans_hosts(node) ? kTrayGpus : node.gpus;
  return gpus % 8 == 0 || gpus % plan.experts.ranks == 0;
}

const Model& text_model_of(const Model& model) {
  const std::shared_ptr<const Model>& text = composition_of(model).text_model;
  return text ? *text : model;
}

Scenario with_text_model(Scenario scenario) {
  scenario.model = Model(text_model_of(scenario.model));
  return scenario;
}

std::vector<LayerRun> listed_layers_of(const Model& model) {
  std::vector<LayerRun> layers = single_layers(model);
  for (std::int64_t index = 0; LayerRun & layer : layers) {
    layer.mixer = layer.used_mixer();
    layer.attention = true;
    layer.experts &= layer.mlp && model.experts.are_used() && has_experts(model.experts, index);
    ++index;
  }
  return layers;
}

}  // namespace stepcast
