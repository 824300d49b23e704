// Declares the JSON fields of a stack's "traits", which describe how the training software behaves.
#include "sim/plan/adapters.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/sequence_lengths.h"

namespace stepcast {
namespace {

using enum LossForm;

/// Returns the forms before `kEnd`, which a stack's field of some kind of loss accepts.
template <LossForm kEnd>
std::span<const LossDescription> forms_before() {
  return {kLossForms, static_cast<std::size_t>(kEnd)};
}

/// Makes `row` a shorthand for the fields that `kSet` changes. Stored stacks have these.
template <void (*kSet)(Traits&, bool)>
constexpr FieldRow<Traits> shorthand(FieldRow<Traits> row) {
  row.spec.type = FieldType::kBoolean;
  row.set = [](Traits& traits, const FieldValue& on) { kSet(traits, on == FieldValue(true)); };
  return row;
}
void set_megatron_core(Traits& traits, bool on) {
  if (std::exchange(traits.megatron_core, on) == on) return;
  traits.plain_loss_form = on ? kMegatron : kUpcast;
  traits.fused_loss_form = on ? kMegatronFused : kFusedFp32;
}
void set_eager_loss(Traits& traits, bool on) {
  traits.plain_loss_form = on ? kEager : traits.megatron_core ? kMegatron : kUpcast;
}
void set_in_place(Traits& traits, bool on) {
  if (on != (traits.chunked_loss_form == kInPlace))
    traits.chunked_loss_form = on ? kInPlace : kChunkedFp32;
}
void set_fp32_probabilities(Traits& traits, bool on) {
  traits.fused_loss_form = on ? kFusedFp32 : kCompiled;
  traits.chunked_loss_form = on ? kChunkedFp32 : kChunkedBf16;
}

void set_torch_delta_rule(Traits& traits, bool on) {
  if (on) traits.packages[Package::kFla] = kAbsent;
  if (!on) traits.packages.erase(Package::kFla);
}
std::string packages_json(const Traits& traits) {
  return traits.packages.empty() ? "" : "\"" + package_list(traits.packages) + "\"";
}

constexpr FieldRow<Traits> kTraitFields[] = {
    field<&Traits::flash_attention>(
        "flash_attention",
        "Attention is one fused kernel; otherwise the scores are written to memory"),
    field<&Traits::attention_dropout>("attention_dropout",
                                      "Unfused attention saves a dropout mask for the scores"),
    field<&Traits::stage_balance>("stage_balance", kStageBalanceText)
        .one_of(choices_in<kStageBalances>),
    field<&Traits::scatter_gather_p2p>(
        "scatter_gather_p2p",
        "The tensor between stages is sent in `tp` slices and all-gathered on arrival"),
    field<&Traits::p2p_overlap>("p2p_overlap", "Kernels do not wait for their rank's sends"),
    field<&Traits::interleaved_p2p_overlap>(
        "interleaved_p2p_overlap",
        "`p2p_overlap` for plans with virtual stages only. Setting `p2p_overlap` turns it off"),
    field<&Traits::interleaves_groups>(
        "interleaves_groups",
        "Schedule `interleaved` takes microbatches in groups, as Megatron-LM has since 2025"),
    field<&Traits::interleaves_evenly>("interleaves_evenly",
                                       "It takes them in equal groups, as PyTorch does"),
    field<&Traits::p2p_host_wait>("p2p_host_wait", "The CPU waits for each pipeline message"),
    field<&Traits::gathered_inputs_kept>(
        "gathered_inputs_kept",
        "With sequence parallelism, all-gathered inputs are saved for the backward pass"),
    field<&Traits::gather_buffers_resident>(
        "gather_buffers_resident",
        "With sequence parallelism, all-gathers use buffers that are never freed"),
    field<&Traits::tensor_overlap>(
        "tensor_overlap", "Tensor-parallel collectives overlap with GEMMs in the backward pass"),
    field<&Traits::fp32_gradients>(
        "fp32_gradients", "Gradients accumulate in fp32; otherwise in the weights' data type"),
    field<&Traits::fp32_accumulation_copy>(
        "fp32_accumulation_copy", "16-bit gradients exist in addition to their fp32 accumulator"),
    field<&Traits::autograd_accumulation>(
        "autograd_accumulation",
        "A separate kernel accumulates each weight gradient; otherwise its GEMM does"),
    field<&Traits::fp32_grad_reduce>("fp32_grad_reduce", "Gradients are reduced over `dp` in fp32"),
    field<&Traits::zero_by_tensor>("zero_by_tensor",
                                   "ZeRO shards each tensor separately after the backward pass, "
                                   "instead of in buckets during it"),
    field<&Traits::grad_norm_clip>("grad_norm_clip",
                                   "The global gradient norm is computed, and the CPU reads it"),
    field<&Traits::fused_bias_gelu>("fused_bias_gelu", "Bias and activation are one kernel"),
    field<&Traits::fused_norm>("fused_norm", "A norm is one kernel"),
    field<&Traits::fused_loss>("fused_loss", "`training.loss` defaults to `fused`, not `plain`"),
    field<&Traits::stand_in_gradients>("stand_in_gradients",
                                       "A 16-bit dummy gradient stays allocated for each shape of "
                                       "trained matrix, as in Transformer Engine"),
    field<&Traits::layer_graphs>(
        "layer_graphs",
        "Each pass of a layer is launched as one CUDA graph. Ops outside the layers, and "
        "dropless experts, are launched eagerly"),
    field<&Traits::vocab_divisor>("vocab_divisor",
                                  "The vocabulary is padded to a multiple of this times `tp`")
        .range(1, 1e6),
    field<&Traits::gemm_workspace>("gemm_workspace",
                                   "cuBLAS workspace in the framework's allocator")
        .range(0, 1e18),
    field<&Traits::blas_workspaces>("blas_workspaces",
                                    "The peak includes the [workspaces](memory.md#the-allocator) "
                                    "of PyTorch's cuBLAS and of Transformer Engine")
        .affects(kStackSwitch),
    field<&Traits::expandable_segments>(
        "expandable_segments",
        "[The allocator](memory.md#the-allocator) runs with `expandable_segments:True`")
        .affects(kStackSwitch),
    field<&Traits::fp32_weights>(
        "fp32_weights",
        "Weights are stored in fp32 only, and cast for each pass, by FSDP or by autocast. ZeRO-1, "
        "ZeRO-2, ZeRO++ and offload keep 16-bit weights and a master copy, as DeepSpeed does"),
    field<&Traits::fsdp2>(
        "fsdp2",
        "`zero_stage` 3 is PyTorch's `fully_shard`: it pads the first dimension of each weight, "
        "copies in and out of its collectives, and stays unsharded in a pipeline"),
    field<&Traits::deepspeed_engine>(
        "deepspeed_engine",
        "ZeRO is DeepSpeed's, with its buckets, its prefetching and the temporaries of its update"),
    field<&Traits::reduce_bucket_size>(
        "reduce_bucket_size",
        "DeepSpeed's key, for memory. 0 is `plan.bucket_elements` or else 5e8")
        .range(0, 1e12),
    field<&Traits::sub_group_size>("sub_group_size", "DeepSpeed's key, for memory").range(0, 1e15),
    field<&Traits::max_live_parameters>("max_live_parameters",
                                        "DeepSpeed's key: the weights that stage 3 prefetches")
        .range(0, 1e15),
    field<&Traits::max_reuse_distance>("max_reuse_distance",
                                       "DeepSpeed's key: stage 3 keeps a tensor gathered if it "
                                       "reads fewer weights before its next use")
        .range(0, 1e15)
        .by_default("`max_live_parameters`"),
    field<&Traits::contiguous_gradients>(
        "contiguous_gradients",
        "DeepSpeed's key. With `false`, gradients are not copied into a bucket that is allocated "
        "in advance"),
    field<&Traits::pin_optimizer>(
        "pin_optimizer",
        "DeepSpeed's `offload_optimizer.pin_memory`. Pinned blocks are rounded up to a power of "
        "two, and copies of pageable memory are slower"),
    field<&Traits::pin_parameters>(
        "pin_parameters",
        "DeepSpeed's `offload_param.pin_memory`, or `pin_memory` of FSDP's `CPUOffloadPolicy`"),
    field<&Traits::omp_num_threads>(
        "omp_num_threads",
        "`OMP_NUM_THREADS`: the threads of each rank's CPU optimizer. 0 is the "
        "launcher's default")
        .range(0, 4096),
    field<&Traits::sharded_bf16_optimizer>(
        "sharded_bf16_optimizer",
        "In bf16, `zero_stage` 0 shards the optimizer state like stage 1, as the bf16 optimizer of "
        "DeepSpeed's pipeline engine does"),
    field<&Traits::embedding_in_root>(
        "embedding_in_root",
        "The embedding is in FSDP's root unit with the head; otherwise only if they are tied"),
    field<&Traits::defer_grad_sync>("defer_grad_sync", "The default of `plan.defer_grad_sync`"),
    field<&Traits::set_grads_to_none>("set_grads_to_none",
                                      "Gradients are freed after the update, and autograd "
                                      "allocates them during the backward pass"),
    field<&Traits::gradient_bucket_copy>(
        "gradient_bucket_copy",
        "DDP's buckets are a second copy of the gradients (no `gradient_as_bucket_view`)"),
    field<&Traits::foreach_optimizer>(
        "foreach_optimizer", "Adam is not fused, and needs a temporary as large as a moment"),
    field<&Traits::checkpoint_early_stop>("checkpoint_early_stop",
                                          "Recomputation stops once the backward pass has all its "
                                          "tensors, as with `use_reentrant=False`")
        .affects(kStackSwitch),
    field<&Traits::packed_qkv>(
        "packed_qkv", "The saved values are a view that keeps the whole QKV projection alive"),
    field<&Traits::contiguous_qkv>("contiguous_qkv",
                                   "Attention copies those values after a rotary embedding, as "
                                   "Transformer Engine does"),
    field<&Traits::dtensor>("dtensor",
                            "Tensor parallelism is DTensor's, with an unsharded embedding gradient "
                            "and another fp32 temporary in an eager loss"),
    field<&Traits::shifted_logits>("shifted_logits",
                                   "The loss holds 2 more bytes per logit, as in Transformers "
                                   "until 4.48, which copies the logits to shift them")
        .affects(kStackSwitch),
    field<&Traits::evaluation_logits>("evaluation_logits",
                                      "An evaluation holds all logits although the loss is "
                                      "chunked, as with Liger until Transformers 5.14")
        .affects(kStackSwitch),
    field<&Traits::tower_input_gradients>("tower_input_gradients",
                                          "With activation checkpointing, a frozen vision tower "
                                          "has a backward pass too, as in Transformers 5")
        .affects(kStackSwitch),
    field<&Traits::tower_window_loop>(
        "tower_window_loop",
        "A vision tower launches attention once per window, as Transformers does with SDPA; "
        "`false` is its `flash_attention_2`")
        .affects(kStackSwitch),
    field<&Traits::efficient_attention>(
        "efficient_attention",
        "Without `flash_attention`: the scores take the time of unfused attention, but no memory, "
        "as in the memory-efficient kernel of PyTorch's SDPA"),
    field<&Traits::fp32_softmax>("fp32_softmax",
                                 "Unfused attention also saves its probabilities in fp32, as the "
                                 "`eager` attention of Transformers does"),
    field<&Traits::pooling_indices>("pooling_indices",
                                    "Max pooling saves an int64 index per result, as in PyTorch")
        .affects(kStackSwitch),
    field<&Traits::attn_implementation>("attn_implementation", "Set by the switch of this name")
        .one_of(choices_in<kAttentionApiNames>),
    custom_field<Traits>("packages", "Set by the switch of this name",
                         R"({"type": "string", "examples": ["torch==2.9, mamba-ssm==none"]})",
                         read_packages, packages_json),
    shorthand<set_torch_delta_rule>(
        {{"torch_delta_rule", "Short for `packages` with `flash-linear-attention==none`"}}),
    field<&Traits::fp32_head_copy>(
        "fp32_head_copy",
        "The loss `chunked_nll` holds an fp32 copy of the output matrix, "
        "as in TRL until August 2026")
        .affects(kStackSwitch),
    field<&Traits::fp32_chunk_gradient>(
        "fp32_chunk_gradient",
        "The loss `chunked` computes each chunk's gradient of the output matrix in 16 bits and "
        "casts it to fp32 before adding it, as Liger does")
        .affects(kStackSwitch),
    field<&Traits::checkpoints_submodules>(
        "checkpoints_submodules",
        "Recomputation `full` checkpoints a layer's norms, attention and MLP separately and saves "
        "the input of each, as Accelerate's `activation_checkpointing` does under FSDP2")
        .affects(kStackSwitch),
    field<&Traits::dense_document_mask>(
        "dense_document_mask",
        "Attention over joined samples reads a mask of all pairs of tokens and computes all their "
        "scores, as SDPA does in Transformers")
        .affects(kStackSwitch),
    field<&Traits::fp32_dequantization>(
        "fp32_dequantization",
        "A 4-bit matrix is dequantized to fp32 and then cast by autocast, as with bitsandbytes' "
        "compute dtype `float32`")
        .affects(kStackSwitch),
    field<&Traits::trl_dpo>(
        "trl_dpo",
        "DPO is TRL's: under autocast its plain loss holds three fp32 tensors of "
        "logits, and its reference copy has the dtype of the trained model")
        .affects(kStackSwitch),
    field<&Traits::dpo_casts_logits>(
        "dpo_casts_logits",
        "With `trl_dpo`, the logits are cast to fp32 without autocast too, and the reference's "
        "pass holds five such tensors, as in LLaMA-Factory")
        .affects(kStackSwitch),
    field<&Traits::fsdp_reduces_in_16_bits>(
        "fsdp_reduces_in_16_bits",
        "FSDP's `reduce_dtype` is that of the GEMMs, as Accelerate sets it. Unsharded gradients "
        "accumulate in it, too")
        .affects(kStackSwitch),
    field<&Traits::fp32_norm>("fp32_norm", "An unfused RMS norm applies its weight in fp32"),
    field<&Traits::routing_weights_in_activation>(
        "routing_weights_in_activation",
        "Unpadded experts apply the routing weights in their activation function, and do not save "
        "their output"),
    field<&Traits::requantize_attention_output>(
        "requantize_attention_output",
        "Without delayed scaling, the output projection quantizes its input again in the backward "
        "pass instead of saving it"),
    field<&Traits::frozen_transpose_cache>(
        "frozen_transpose_cache",
        "The default of `training.fp8_transpose_cache` for frozen weights"),
    field<&Traits::fused_compression>(
        "fused_compression",
        "`top_k` and `sign` compression launch a few kernels for all gradients, instead of several "
        "for each tensor and replica"),
    field<&Traits::fp32_adapters>(
        "fp32_adapters", "LoRA adapters are stored in fp32, as in PEFT; otherwise in 16 bits")
        .by_default("`fp32_weights`"),
    field<&Traits::fused_adapters>(
        "fused_adapters",
        "An adapter's GEMMs scale and add its output, and its input is not cast to fp32"),
    field<&Traits::fsdp_keeps_layer_inputs>(
        "fsdp_keeps_layer_inputs",
        "With adapters, FSDP keeps each checkpointed layer's input and its gradient until the "
        "backward pass ends, as FSDP1 does with reentrant checkpointing. FSDP1 also makes each "
        "adapter matrix a unit of its own"),
    field<&Traits::expert_modules>(
        "expert_modules",
        "Each expert is a module, whose tensors have their own hooks in ZeRO-3 and FSDP"),
    field<&Traits::eager_ring>("eager_ring",
                               "Ring attention merges its results and sums its gradients in fp32 "
                               "with unfused operators, as PyTorch's `context_parallel` does"),
    field<&Traits::rms_norm_kernel>("rms_norm_kernel",
                                    "An RMS norm is one kernel even without `fused_norm`, as "
                                    "`nn.RMSNorm` is since PyTorch 2.9"),
    field<&Traits::moe_graph_breaks>(
        "moe_graph_breaks",
        "An MoE layer is eager or compiled by submodules, as in torchtitan until April 2026. It "
        "saves the experts' output in fp32. If it is compiled, `by_operator` saves no GEMM output"),
    field<&Traits::recompute_all_to_all>(
        "recompute_all_to_all",
        "`by_operator` repeats dispatch and combine instead of saving their results, as torchtitan "
        "did for Qwen3 until March 2026")
        .affects(kStackSwitch),
    field<&Traits::flex_attention>(
        "flex_attention",
        "Attention is FlexAttention, which is compiled even in an eager model. `by_operator` then "
        "saves its inputs too, and context parallelism attends to all gathered keys at once")
        .affects(kStackSwitch),
    field<&Traits::round_robin_balance>("round_robin_balance",
                                        "The router `balanced` is `round_robin`"),
    field<&Traits::einsum_dispatch>(
        "einsum_dispatch",
        "Padded experts get and return their tokens through GEMMs with a mask, as in MaxText"),
    field<&Traits::unsharded_moe>(
        "unsharded_moe",
        "FSDP does not reshard an MoE model after the forward pass, as in NeMo AutoModel"),
    shorthand<set_megatron_core>(field<&Traits::megatron_core>(
        "megatron_core",
        "The modules are Megatron-Core's with Transformer Engine: norms are part of the linear "
        "modules, FP8 weights are cached, the losses are Megatron's, and ZeRO-2 and ZeRO-3 are "
        "Megatron-FSDP")),
    field<&Traits::ring_saves_one_block>("ring_saves_one_block",
                                         "Ring attention saves one block of keys and values "
                                         "instead of two, as Transformer Engine does"),
    field<&Traits::half_moments_use_remainders>(
        "half_moments_use_remainders",
        "8-bit and 16-bit moments imply `training.master_remainders` where Megatron-LM's "
        "precision-aware optimizer has them"),
    field<&Traits::loss_parallel>("loss_parallel",
                                  "A plain or fused loss reads logits that are sharded over `tp`; "
                                  "otherwise every rank all-gathers them")
        .affects(kStackSwitch),
    field<&Traits::pad_to_largest_expert>("pad_to_largest_expert",
                                          "Dropless experts are padded to the most loaded one, as "
                                          "with DeepSpeed's `drop_tokens=False` or a batched GEMM")
        .affects(kStackSwitch),
    field<&Traits::multi_rank_bucket_allreduce>(
        "multi_rank_bucket_allreduce",
        "DeepSpeed's `use_multi_rank_bucket_allreduce`: stages 1 and 2 all-reduce their buckets, "
        "whatever `reduce_scatter` says"),
    field<&Traits::memory_efficient_linear>(
        "memory_efficient_linear",
        "DeepSpeed's key. With `false`, the linear layers of stage 3 save their gathered weights"),
    field<&Traits::static_receive_buffers>(
        "static_receive_buffers",
        "A virtual stage has receive buffers for all microbatches, as in PyTorch until autumn 2026")
        .affects(kStackSwitch),
    field<&Traits::pytorch_pipeline>(
        "pytorch_pipeline", "A stage holds its outputs, and the schedule gathers FSDP's weights"),
    field<&Traits::expert_kernel>("expert_kernel", "Set by the switch `experts`")
        .one_of(choices_in<kExpertKernelNames>),
    field<&Traits::dispatcher_library>("dispatcher_library", "Set by the switch of this name")
        .one_of(choices_in<kDispatcherLibraryNames>),
    field<&Traits::loss_chunks>(
        "loss_chunks", "The number of chunks of the loss `chunked`. With 0, they have Liger's size")
        .range(0, 256),
    field<&Traits::deferred_head_gradients>("deferred_head_gradients",
                                            "Microbatches whose logits' gradient stays until the "
                                            "pipeline drains, as with Megatron-LM's "
                                            "`--defer-embedding-wgrad-compute`")
        .range(0, 1e6),
    shorthand<set_eager_loss>(
        {{"eager_loss", "Short for the plain form `eager`, or one without its copy"}}),
    shorthand<set_fp32_probabilities>(
        {{"fp32_probabilities", "Short for the fused and chunked forms in fp32, or in 16 bits"}}),
    shorthand<set_in_place>({{"in_place_loss", "Short for the chunked form `in_place`"}})
        .affects(kStackSwitch),
    field<&Traits::plain_loss_form>("plain_loss_form",
                                    "The [form](memory.md#the-loss) of the loss `plain`")
        .one_of(names_in<forms_before<kChunkedFp32>>),
    field<&Traits::fused_loss_form>("fused_loss_form", "The form of the loss `fused`")
        .one_of(names_in<forms_before<kChunkedFp32>>),
    field<&Traits::chunked_loss_form>("chunked_loss_form", "The form of the loss `chunked`")
        .one_of(names_in<forms_before<kChunkedNll>>),
};

}  // namespace

FieldTable<Traits> trait_fields() { return kTraitFields; }

void read_packages(const JsonValue& list, Problems& problems, Traits& traits) {
  const std::string invalid = read_package_list(list.as_string().value_or("?"), traits.packages);
  if (invalid.empty()) return;
  std::string names;
  for (const PackageNames& row : kPackageNames) names += (names.empty() ? "" : ", ") + row.name();
  problems.add(
      list.problem("must be a text such as \"torch==2.9.0, mamba-ssm==none\", of the "
                   "packages " +
                   names + "; correct \"" + invalid + "\""));
}

LossForm loss_form_of(const Training& training, const Traits& traits) {
  const Loss kind = training.loss.value_or(traits.fused_loss ? Loss::kFused : Loss::kPlain);
  if (training.loss_form && description_of(*training.loss_form).kind == training.loss)
    return *training.loss_form;
  const LossForm forms[] = {traits.plain_loss_form, traits.fused_loss_form,
                            traits.chunked_loss_form, kChunkedNll};
  return forms[static_cast<std::size_t>(kind)];
}

Traits traits_for(const Training& training, Traits traits) {
  if (training.loss) traits.fused_loss = training.loss != Loss::kPlain;
  // Document masks require FlashAttention's variable-length kernel. That kernel also handles all
  // attention windows of a vision tower in one call, so there is no loop over windows.
  if (has_lengths(training) && training.lengths->masks_documents())
    traits.tower_window_loop = false;
  const NumberFormats& formats = training.formats;
  if (training.adapters) {
    // With LoRA, the adapters are the trained weights, so the framework's dtype settings for
    // weights apply to them.
    if (!traits.fp32_adapters) traits.fp32_adapters = traits.fp32_weights;
    const std::optional<StateDtype>& dtype = training.adapters->dtype;
    // The simulation uses one dtype for all trained weights. If whole modules are trained along
    // with the adapters, use the modules' dtype, because they are much larger than the adapters.
    const bool follows_model = !training.adapters->also_trained.empty() && !formats.master_weights;
    const bool in_fp32 =
        dtype ? dtype == StateDtype::kFp32 : *traits.fp32_adapters && !follows_model;
    // The simulation casts frozen fp32 weights to 16 bits only if `fp32_weights` is set, so set it
    // whenever these casts are needed. As a side effect, 16-bit adapters are then simulated in
    // fp32. That error is small, because the adapters are far smaller than the frozen weights.
    const bool casts_frozen = training.adapters->upcast_frozen && traits.fp32_weights;
    traits.fp32_weights = (in_fp32 || casts_frozen) && formats.gradients != StateDtype::kBf16;
    if (traits.fp32_weights) {
      traits.fp32_gradients = traits.fp32_grad_reduce = true;
      return traits;
    }
  }
  if (!formats.gradients && formats.master_weights) return traits;
  const bool in_fp32 = formats.gradients == StateDtype::kFp32;
  // FSDP2's reduce_dtype does not follow the weights' dtype, so keep the stack's for it.
  traits.fsdp_reduces_in_16_bits |= formats.gradients || !traits.fp32_grad_reduce;
  traits.fp32_gradients = traits.fp32_grad_reduce = in_fp32;
  // fp32 weights require fp32 gradients, so clear `fp32_weights` if the gradients have 16 bits.
  traits.fp32_weights &= in_fp32 && formats.master_weights;
  traits.fp32_accumulation_copy &= in_fp32;
  return traits;
}

Traits read_traits(JsonValue value, Problems& problems, const Traits& otherwise) {
  Fields fields(std::move(value), problems);
  Traits traits = otherwise;
  read_fields(trait_fields(), fields, problems, traits);
  fields.finish();
  return traits;
}

}  // namespace stepcast
