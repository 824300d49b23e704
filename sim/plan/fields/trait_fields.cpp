// The "traits" of a stack.
#include "sim/plan/fields/fields.h"

namespace stepcast {
namespace {

constexpr FieldRow<Traits> kTraitFields[] = {
    field<&Traits::flash_attention>(
        "flash_attention",
        "Attention is one fused kernel; otherwise the scores are written to memory"),
    field<&Traits::attention_dropout>("attention_dropout",
                                      "Unfused attention saves a dropout mask for the scores"),
    field<&Traits::stage_balance>(
        "stage_balance",
        "How layers are assigned to stages: `uniform` equally; `ends_minus_one` with one fewer on "
        "the first and the last; `balanced` with the remainder on the first ones; "
        "`by_compute_cost` at equal shares of the FLOPs")
        .one_of(choices_in<kStageBalances>),
    field<&Traits::scatter_gather_p2p>(
        "scatter_gather_p2p",
        "The tensor between stages is sent in `tp` slices and all-gathered on arrival"),
    field<&Traits::p2p_overlap>("p2p_overlap", "Kernels do not wait for their rank's sends"),
    field<&Traits::interleaves_groups>(
        "interleaves_groups",
        "Schedule `interleaved` takes microbatches in groups, as Megatron-LM has since 2025"),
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
    field<&Traits::fused_loss>(
        "fused_loss", "The loss reads 16-bit logits; otherwise they are cast to fp32 first"),
    field<&Traits::fp32_probabilities>("fp32_probabilities",
                                       "The loss saves its probabilities in fp32; otherwise in 16 "
                                       "bits, as Transformer Engine's does"),
    field<&Traits::stand_in_gradients>("stand_in_gradients",
                                       "A 16-bit dummy gradient stays allocated for each shape of "
                                       "trained matrix, as in Transformer Engine"),
    field<&Traits::layer_graphs>(
        "layer_graphs",
        "Each pass of a layer is launched as one CUDA graph. Ops outside the layers, and those "
        "after a host synchronization, are launched eagerly"),
    field<&Traits::vocab_divisor>("vocab_divisor",
                                  "The vocabulary is padded to a multiple of this times `tp`")
        .range(1, 1e6),
    field<&Traits::gemm_workspace>("gemm_workspace",
                                   "cuBLAS workspace in the framework's allocator")
        .range(0, 1e18),
};

}  // namespace

FieldTable<Traits> trait_fields() { return kTraitFields; }

Traits read_traits(JsonValue value, Problems& problems, const Traits& otherwise) {
  Fields fields(std::move(value), problems);
  Traits traits = otherwise;
  read_fields(trait_fields(), fields, problems, traits);
  fields.finish();
  return traits;
}

}  // namespace stepcast
