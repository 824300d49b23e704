#include "sim/lowering/step.h"

#include <algorithm>
#include <string>

#include "sim/base/error.h"
#include "sim/base/quantity_text.h"
#include "sim/model/parts.h"
#include "sim/model/tasks.h"
#include "sim/plan/adapters.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/job_kernels.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/teacher.h"
#include "sim/plan/weight_options.h"

namespace stepcast {
namespace {

ExpertShape experts_of(const Model& model, const Plan& plan, const Training& training,
                       const Traits& traits) {
  if (!model.experts.are_used()) return {};
  const ExpertGrid grid(plan);
  const ExpertLoad* const load = training.expert_load.get();
  RankLoads loads = rank_loads(load, model, plan, traits.pad_to_largest_expert);
  if (const KernelRule* const rule = kernel_rule(KernelSite::kExperts, {model, {}, traits});
      grid.ranks == 1 && rule != nullptr && rule->form == KernelForm::kUnfused)
    loads.busiest = loads.saved = loads.worst = loads.mean =
        static_cast<double>(model.experts.count) / static_cast<double>(model.experts.per_token);
  const ExpertPlan buffers = with_enough_capacity(plan.experts, loads);
  const bool by_node = plan.experts.dispatcher == ExpertPlan::Dispatcher::kByNode;
  const auto busiest_of = [&](std::int64_t destinations) {
    return by_node ? busiest_destination(load, model.experts, destinations, plan.experts) : 1;
  };
  return {
      .ranks = grid.ranks,
      .tensor_ranks = grid.tensor_ranks,
      .own_grid = grid.is_own,
      .capacity_factor = plan.experts.capacity_factor,
      .gathers_tokens = plan.experts.dispatcher == ExpertPlan::Dispatcher::kAllGather,
      .near = by_node ? grid.near : 0,
      .load = loads.busiest,
      .pads = plan.experts.pads,
      .weighs_activation = traits.expert_kernel >= ExpertKernel::kSonic
                               ? traits.expert_kernel == ExpertKernel::kSonic
                               : traits.routing_weights_in_activation,
      .saved_share = loads.saved / loads.busiest,
      .peak_share = loads.worst / loads.busiest,
      .round_robin = is_round_robin(load, traits.round_robin_balance),
      .fp8_dispatch = plan.experts.fp8_dispatch,
      .saves_weights = plan.zero_stage == 3 && plan.dp * plan.cp > grid.ranks && traits.dtensor &&
                       !traits.fsdp2 && !traits.expert_modules &&
                       plan.recompute == Recompute::kNone,
      .mean_share = loads.mean / loads.busiest,
      .rank_load = busiest_of(grid.ranks),
      .node_load = busiest_of(grid.ranks / grid.near),
      // MaxText's partial policies save only the outputs of GEMMs that they name.
      .saves_masks = !traits.einsum_dispatch || plan.recompute != Recompute::kModules,
      .gathers_shared_input = traits.megatron_core && plan.experts.shared_overlap && plan.tp > 1,
      .rank_capacity = buffers.rank_capacity,
      .stash = buffers.stash};
}

LocalShape shape_of(const Model& model, const Plan& plan, const Training& training,
                    const Traits& traits, std::int64_t context) {
  const MicrobatchShape microbatch = lowered_shape(plan, training);
  // Latent attention has no userbuffers, so TELinear turns them off for all modules.
  const bool can_overlap = !traits.megatron_core || !model.latent_attention.is_used();
  return {.tp = plan.tp,
          .sequence_parallel = plan.sequence_parallel,
          .cp = plan.cp,
          .cp_index = context,
          .head_ranks = plan.head_ranks(),
          .gathers_keys = plan.cp_exchange == ContextExchange::kAllGather,
          .batch = plan.micro_batch_size * sequences_per_sample(training),
          .seq_len = microbatch.seq_len,
          .document = microbatch.document,
          .has_padding = masks_padding(plan, training),
          .dtype = training.precision,
          .recipe = training.formats.recipe,
          .transposed_copies = training.formats.transposed_copies,
          .padded_vocab = padded_vocabulary(model.vocab_size, traits.vocab_divisor, plan.tp),
          .traits = traits,
          .gate_apart = plan.recompute == Recompute::kByOperator,
          .fp8_activation_input = training.formats.fp8_activation_input,
          .loss = loss_form_of(training, traits),
          .pipelines_outputs = can_overlap && plan.tp_overlap >= TensorOverlap::kPipelined,
          .rings_inputs = can_overlap && plan.tp_overlap >= TensorOverlap::kRing,
          // Gradients are means over the sequences of a site.
          .loss_scale = static_cast<double>(plan.sites) /
                        static_cast<double>(training.global_batch_size * training.seq_len),
          .experts = experts_of(model, plan, training, traits),
          .replicas = plan.replicas_of_site()};
}

std::uint32_t microbatches_of(const Plan& plan, const Training& training) {
  const std::int64_t per_round = plan.dp * plan.micro_batch_size;
  STEPCAST_CHECK(per_round > 0 && training.global_batch_size % per_round == 0,
                 "global_batch_size must be a multiple of dp * micro_batch_size");
  return static_cast<std::uint32_t>(training.global_batch_size / per_round);
}

std::string why_layer_is_timing_only(const LayerType& layer, const Plan& plan,
                                     const Traits& traits) {
  const Model& model = layer.model;
  if (model.position_embedding == PositionEmbedding::kAlibi)
    return "ALiBi has no executable kernel; set position_embedding of the model to learned, rotary "
           "or none";
  if (model.gated_mlp && model.activation != Activation::kSwiglu)
    return "a gated MLP has an executable kernel only for SiLU; set activation of the model to "
           "swiglu, or gated_mlp to false";
  if (model.grouped_output.is_used() || model.residual_streams > 1)
    return "compressed attention and hyper-connections have no executable kernels; use another "
           "model";
  if (!layer.kind.blocks.empty() || !model.norm_weights)
    return "generic blocks and norms without weights have no executable kernels; use another model";
  if (model.indexer.is_used())
    return "sparse attention has no executable kernel; set index_n_heads of the model to 0";
  if (is_recurrent(layer.kind.mixer) && plan.cp > 1)
    return "recurrent mixers are timed only under context parallelism; set plan.cp to 1";
  if (model.attention_sinks)
    return "attention sinks have no executable kernel; set attention_sinks of the model to false";
  if (traits.attn_implementation != AttentionApi::kNative &&
      (std::max(layer.kind.window, layer.kind.chunk) > 0 || model.latent_attention.is_used() ||
       model.experts.scales_inputs))
    return "the kernels that Transformers chooses are timed only; set attn_implementation of the "
           "stack to native";
  if (is_recurrent(layer.kind.mixer) && !traits.packages.empty())
    return "scans in plain PyTorch are timed only; remove packages of the stack";
  if (!traits.flash_attention && traits.efficient_attention)
    return "memory-efficient attention is timed only; choose another attention of the stack";
  if (!traits.flash_attention && layer.kind.window > 0)
    return "unfused sliding-window attention has no executable kernel; set flash_attention of the "
           "stack's traits";
  if (layer.kind.used_mixer() == Mixer::kAttention && model.num_kv_heads % plan.tp != 0)
    return "gradients of KV heads that are replicated across ranks are not all-reduced; plan.tp "
           "= " +
           std::to_string(plan.tp) +
           " must divide num_kv_heads = " + std::to_string(model.num_kv_heads) + " of the model";
  return {};
}

std::string why_adapters_are_timing_only(const Step& step) {
  if (!step.adapters) return {};
  if (step.adapters->base_weights != BaseWeights::kUnquantized)
    return "quantized base weights are timed only; remove training.base_weights";
  if (step.adapters->dropout > 0) return "dropout is timed only; remove training.adapters.dropout";
  if (std::ranges::count(step.adapters->targets, "lm_head") > 0 &&
      (step.plan.tp > 1 || step.teacher))
    return "the loss would read the largest logit of each token without the adapter; remove "
           "\"lm_head\" from training.adapters.targets";
  if (step.has_expert_grid() && step.experts.tensor_ranks > 1)
    return "the gradient norm would count the adapters of split experts several times; set "
           "plan.etp to 1";
  return {};
}

std::string why_lengths_are_timing_only(const Step& step) {
  if (!step.lengths || step.lengths->batching == Batching::kConcatenated) return {};
  if (step.lengths->batching != Batching::kPacked)
    return "padded and padding-free batches are timed only; set training.batching to \"packed\" or "
           "\"concatenated\"";
  if (step.traits.dense_document_mask)
    return "a dense document mask is timed only; set dense_document_mask of the stack to false";
  if (!step.traits.flash_attention)
    return "unfused attention has no document mask; set flash_attention of the stack's traits";
  if (step.plan.cp > 1)
    return "document masks are timed only under context parallelism; set plan.cp to 1";
  for (const LayerType& layer : layer_types(step.model))
    if (layer.kind.chunk > 0)
      return "chunked attention has no document mask; set training.batching to \"concatenated\"";
    else if (is_recurrent(layer.kind.mixer))
      return "recurrent mixers do not reset their state between documents; set training.batching "
             "to \"concatenated\"";
  return {};
}

/// Weights are cast by FSDP, or by autocast if no rank shards the optimizer. Autocast is modeled
/// for text decoders, and for all models of Transformers.
bool stores_fp32_weights(const Step& step) {
  if (!step.traits.fp32_weights || size_of(step.shape.storage()) == 4 || step.needs_deepspeed() ||
      step.traits.fp32_accumulation_copy)
    return false;
  const bool shards_optimizer = step.plan.zero_stage >= 1 && step.has_replicas();
  const bool has_casts =
      ends_in_text_decoder(step.model) || step.traits.attn_implementation != AttentionApi::kNative;
  return step.splits_parameters() ||
         (!shards_optimizer && has_casts && !step.holds_scaled_weights());
}

/// Autograd adds the two gradients of a tied table out of place, because the head's is a transposed
/// view. The sum over the chunks of TRL's loss is no view, so the embedding's gradient is added to
/// it in place. Under autocast, the gradients are in fp32. DTensor computes the gradient of the
/// whole table on every rank, and then keeps its shard.
std::int64_t embedding_temporaries_of(const Step& step) {
  if (!ends_in_text_decoder(step.model)) return 0;
  const std::int64_t width = step.autocasts() ? 2 : 1;
  std::int64_t count = step.traits.dtensor && step.plan.tp > 1 ? step.plan.tp : 0;
  // Megatron-Core fuses the accumulation of every gradient but the embedding's.
  if (step.traits.megatron_core && !step.adds_gradients()) ++count;
  if (!step.traits.set_grads_to_none) return count;
  if (step.model.tied_embeddings && step.plan.pp == 1)
    count += (step.shape.checkpoints_loss() ? 1 : 2) * width;
  return count + (step.adds_gradients() ? width - 1 : 0);
}

/// Accelerate wraps a model in autocast, except under FSDP2 and DeepSpeed, which cast its weights.
bool runs_under_autocast(const Step& step) {
  return step.traits.fsdp2 && (step.plan.zero_stage == 0 || step.traits.fsdp_keeps_layer_inputs);
}

/// A tied output matrix is trained or frozen with the embedding.
bool trains_output_matrix(const Step& step) {
  const bool is_tied = step.model.tied_embeddings;
  if (!step.adapters)
    return !is_tied || !step.smaller_weights || !step.smaller_weights->frozen_embedding;
  return std::ranges::any_of(step.adapters->also_trained, [&](const std::string& module) {
    return module == "head" || (is_tied && module == "embedding");
  });
}

/// Returns LocalShape::head_copy_bytes. The gradient that autograd accumulates over the chunks is
/// the weight's own, and is not counted here.
std::int64_t head_copy_bytes_of(const Step& step) {
  if (!step.shape.chunks_loss() || size_of(step.shape.storage()) == 4) return 0;
  const bool is_trained = trains_output_matrix(step);
  if (!step.shape.checkpoints_loss())
    return is_trained && step.traits.fp32_chunk_gradient ? 2 + 4 : 0;
  // A chunk's gradient exists in 16 bits, and in fp32 if the weight does.
  if (step.autocasts() && step.widens_frozen_weights()) return is_trained ? 2 + 4 : 0;
  if (!step.traits.fp32_head_copy) return is_trained ? 2 : 0;
  // Autocast narrows the fp32 copy again. Without autocast, a chunk's gradient is in fp32.
  if (runs_under_autocast(step)) return 4 + 2;
  return is_trained ? 4 + 4 : 4;
}

}  // namespace

bool Step::widens_frozen_weights() const { return !adapters || adapters->upcast_frozen; }

std::int64_t Step::update_bytes() const {
  // All state is read and written. A weight with a master copy is only written.
  const std::int64_t state = size_of(moment_dtype()) * optimizer.moments +
                             (has_master_copy() ? formats.master_bytes() : 0);
  return size_of(sum_dtype()) + 2 * state + size_of(weight_dtype()) * (has_master_copy() ? 1 : 2);
}

bool Step::schedule_gathers_weights() const {
  return plan.virtual_stages > kGatheredChunks && traits.has_pytorch_stages() &&
         pipelines_fsdp2(plan, traits) && uses_fsdp2() && keeps_weights_gathered() &&
         sharers() > 1 && !keeps_on_host(Offload::kWeights) && tasks_of(model).empty();
}

bool Step::has_transient_gradients() const {
  const bool only_the_update_reads = plan.sites == 1 && !plan.gradient_compression.is_used() &&
                                     !keeps_on_host(Offload::kGradients);
  if (!traits.set_grads_to_none || !only_the_update_reads || has_accumulation_copy()) return false;
  if (runs_under_deepspeed_3()) return false;  // It never frees its flat shard of gradients.
  // Two chunks of a rank may add to the gradient of a tied embedding.
  if (defers_grad_sync()) return plan.pp == 1 || !ends_share_words(model);
  return microbatches == 1 && plan.pp * plan.virtual_stages == 1 && tasks_of(model).empty();
}

std::string Step::why_timing_only() const {
  const Composition& composition = composition_of(model);
  if (!composition.timing_only.empty()) return composition.timing_only;
  if (plan.cp > 1 && !std::ranges::all_of(composition.parts, &Part::splits_context))
    return "context-parallel ranks load only their own tokens, but a part of the model reads the "
           "whole sequence; set plan.cp to 1";
  if (reads_stored_logits)
    return "stored teacher logits are not available; set teacher.on to \"same_ranks\", without "
           "top_k";
  if (reference == DpoReference::kPrecomputed)
    return "precomputed log-probabilities are not available; remove training.reference";
  const bool bert = model.mlm_head || model.nsp_head || model.pooler || model.token_types > 0;
  if (bert)
    return "BERT's heads and segments have no data to train on (mlm_head, pooler, nsp_head and "
           "token_types of the model)";
  if (model.more_predictions > 0)
    return "labels for multi-token prediction are not available; set mtp_num_layers of the model "
           "to 0";
  for (const LayerType& layer : layer_types(model))
    if (std::string why = why_layer_is_timing_only(layer, plan, traits); !why.empty()) return why;
  if (teacher) {
    Plan unsplit = plan;
    unsplit.tp = 1;  // A teacher has no gradients to all-reduce.
    for (const LayerType& layer : layer_types(teacher->model))
      if (std::string why = why_layer_is_timing_only(layer, unsplit, traits); !why.empty())
        return "in the teacher, " + why;
  }
  if (std::string why = why_adapters_are_timing_only(*this); !why.empty()) return why;
  if (std::string why = why_lengths_are_timing_only(*this); !why.empty()) return why;
  if (model.num_labels > 0) return "the data has no labels for num_labels; remove it";
  if (model.logit_softcapping)
    return "logit soft-capping has no executable kernel; set logit_softcapping of the model to "
           "false";
  if (model.experts.are_used() && !plan.experts.pads)
    return "unpadded experts have tensor shapes that are unknown before the step begins; set "
           "plan.pad_to_capacity to true";
  if (model.experts.are_used() && plan.experts.capacity_factor == 0)
    return "dropless MoE has tensor shapes that are unknown before the step begins; set "
           "plan.capacity_factor, to " +
           number_text(static_cast<double>(model.experts.count) /
                           static_cast<double>(model.experts.per_token),
                       6) +
           " for training in which no token is dropped";
  if (model.experts.are_used() && plan.experts.ranks > 1 &&
      plan.experts.dispatcher != ExpertPlan::Dispatcher::kAllToAll)
    return "MoE dispatchers other than all-to-all are timed only; set plan.dispatcher to "
           "\"all_to_all\"";
  if (model.experts.are_used() && traits.expert_kernel >= ExpertKernel::kFusedMlp)
    return "fused experts are timed only; set experts of the stack to \"grouped_mm\"";
  if (model.experts.are_used() && (traits.einsum_dispatch || traits.routing_weights_in_activation))
    return "the stack's MoE layers are timed only; set einsum_dispatch and "
           "routing_weights_in_activation of its traits to false";
  if (!traits.loss_parallel && plan.tp > 1)
    return "all-gathered logits are timed only; set loss_parallel of the stack";
  if (formats.master_remainders)
    return "remainders of master weights are timed only; remove training.master_remainders";
  if (optimizer.update == KernelKind::kMomentum &&
      (formats.has_half_moments() || !formats.master_weights))
    return "Muon with 16-bit state is timed only; remove training.master_weights and "
           "training.moment_dtype";
  if (shape.loss == LossForm::kInPlace)
    return "a loss that overwrites its logits is timed only; set training.loss to \"fused_fp32\"";
  if (!traits.fused_norm)
    return "the casts of unfused norms are timed only; set fused_norm of the stack's traits";
  if (!traits.fused_loss)
    return "the cast of the logits is timed only; set training.loss to \"fused\"";
  if (!traits.fused_bias_gelu && (model.gated_mlp || model.linear_bias))
    return "the kernels of an unfused activation are timed only; set fused_bias_gelu of the "
           "stack's traits";
  if (keeps_on_host(Offload::kOptimizer) && optimizer.update == KernelKind::kLambDirection)
    return "the steps of training.optimizer = \"lamb\" are timed only on the CPU; use another "
           "optimizer, or remove plan.offload";
  if (keeps_on_host(Offload::kGradients) && fsdp_reduces_in_16_bits() &&
      reduced_dtype() != sum_dtype())
    return "the cast of offloaded gradients is timed only; set fsdp_reduces_in_16_bits of the "
           "stack to false";
  if (splits_parameters() && plan.replicas.quantized_weights)
    return "weights communicated as 8-bit integers are timed only; set plan.quantized_weights to "
           "false";
  if (plan.sites > 1 && plan.between_sites.wire == BetweenSites::Wire::kInt8)
    return "8-bit integers between sites are timed only; set plan.between_sites.wire to "
           "\"bf16\" or \"fp32\"";
  if (shape.scales_products())
    return "casts to 8 and 4 bits are timed only; set training.precision to \"bf16\" or \"fp32\"";
  if (shards_by_tensor())
    return "weight buffers that ZeRO shards per tensor are timed only; set zero_by_tensor of the "
           "stack's traits to false, or plan.zero_stage to 0";
  if (keeps_half_gradients())
    return "16-bit gradients with a separate fp32 accumulation copy are timed only; set "
           "fp32_accumulation_copy of the stack's traits to false";
  if (traits.ring_saves_one_block && plan.cp > plan.head_ranks() && !shape.gathers_keys)
    return "a ring that saves one block is timed only; set ring_saves_one_block of the stack's "
           "traits to false";
  if (scatters_whole_matrices()) return "Megatron-Core's layout of Muon's matrices is timed only";
  if (follows_deepspeed_gathers()) return "DeepSpeed's reuse of gathered weights is timed only";
  return {};
}

std::vector<std::int64_t> Step::parameter_sizes(const WeightShape& weight) const {
  const std::int64_t modules = traits.expert_modules ? weight.matrices : 1;
  const bool is_split = !traits.packed_qkv && !weight.joined.empty() && modules == weight.matrices;
  std::vector<std::int64_t> sizes;
  for (const std::int64_t rows : is_split ? weight.joined : std::vector{weight.rows})
    sizes.insert(sizes.end(), static_cast<std::size_t>(modules),
                 weight.matrices / modules * rows * weight.columns);
  return sizes;
}

Step::Step(const Model& the_model, const Plan& the_plan, const Training& training,
           const Traits& the_traits, const Schedule& the_schedule, std::int64_t context)
    : model(the_model),
      plan(the_plan),
      traits(the_traits),
      schedule(the_schedule),
      optimizer(find_optimizer(training.optimizer)),
      experts(the_plan),
      shape(shape_of(the_model, the_plan, training, the_traits, context)),
      formats(training.formats),
      microbatches(microbatches_of(the_plan, training)),
      teacher(training.teacher && training.teacher->runs() ? training.teacher.get() : nullptr),
      reads_stored_logits(training.teacher && !teacher),
      smaller_weights(training.smaller_weights.get()),
      reference(dpo_reference(training)),
      adapters(training.adapters.get()),
      mixed_precision(formats.master_weights) {
  if (adapters && traits.fp32_weights) formats.master_weights = true;
  // Megatron-Core's HybridDeviceOptimizer runs PyTorch's Adam on fp32 copies of the weights.
  if (traits.megatron_core && plan.replicas.offload == Offload::kOptimizer &&
      !runs_under_deepspeed())
    formats.moments = StateDtype::kFp32;
  formats.master_remainders |= implies_master_remainders(plan, training, traits);
  if (has_lengths(training)) lengths = training.lengths.get();
  casts_weights = stores_fp32_weights(*this);
  // Static buffers are saved whole. Megatron-Core's paged stash packs only quantized tensors.
  const bool stashes = plan.experts.stash > 0 && (shape.scales_products() || !traits.megatron_core);
  shape.experts.saved_share =
      std::max(shape.experts.saved_share,
               (stashes ? shape.experts.stash : shape.experts.rank_capacity) / shape.experts.load);
  // A checkpoint of the attention core saves the values before Transformer Engine copies them.
  if (traits.megatron_core &&
      (plan.recompute == Recompute::kSelective ||
       (plan.recompute == Recompute::kModules &&
        plan.recompute_detail.modules.contains(LayerModule::kCoreAttention))))
    shape.traits.contiguous_qkv = false;
  shape.fp32_residual =
      autocasts() && widens_frozen_weights() && plan.tp * plan.pp * plan.virtual_stages == 1;
  shape.embedding_temporaries = embedding_temporaries_of(*this);
  shape.head_copy_bytes = head_copy_bytes_of(*this);
  shape.returns_fp32_logits = runs_under_autocast(*this) || size_of(shape.storage()) == 4;
  if (reference)
    shape.preference = {.role = Preference::Role::kPolicy,
                        .runs_reference = runs_dpo_reference(training),
                        .beta = training.objective->beta};
  // DPO's loss is a mean over pairs instead of tokens.
  if (reference) shape.loss_scale *= static_cast<double>(training.seq_len);
  if (reads_stored_logits) shape.distillation.stored_logits = training.teacher->top_k;
  if (!teacher) return;
  shape.distillation = {.role = Distillation::Role::kStudent,
                        .temperature = teacher->temperature,
                        .hidden_weight = teacher->hidden_weight,
                        .teacher_width = head_of(teacher->model).value_or(LanguageHead{}).width};
}

}  // namespace stepcast
