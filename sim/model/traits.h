// Settings that describe how a training framework computes and stores a model. They affect both the
// operator graphs and the per-rank programs that are generated from those graphs.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "sim/base/quantity.h"
#include "sim/model/losses.h"
#include "sim/model/packages.h"

namespace stepcast {

/// How layers are assigned to pipeline stages.
enum class StageBalance : std::uint8_t {
  kUniform,  ///< every virtual stage has num_layers / (pp * virtual_stages) layers (Megatron-LM)
  kEndsMinusOne,  ///< first and last stage hold one layer less (zero-bubble papers)
  kBalanced,      ///< stage sizes differ by at most one layer, larger stages first (DeepSpeed)
  /// Stage k ends at the layer where the cumulative cost reaches (k + 1) / pp of the total
  /// (nanotron).
  kByComputeCost,
};

/// The kernels of routed experts, ordered by how much they fuse into their GEMMs.
enum class ExpertKernel : std::uint8_t {
  kLoop,
  kGroupedMm,
  kTe,
  kFusedMlp,
  kSonic,
  kFusedDispatch
};
inline constexpr std::string_view kExpertKernelNames[] = {
    "loop", "grouped_mm", "transformer_engine", "fused_mlp", "sonic", "fused_dispatch"};

/// The library of the `by_node` dispatcher. Reading a scenario replaces kNative.
enum class DispatcherLibrary : std::uint8_t { kNative, kNvshmem, kDeepEp, kDeepEpV2, kHybridEp };
inline constexpr std::string_view kDispatcherLibraryNames[] = {"native", "nvshmem", "deepep",
                                                               "deepep_v2", "hybridep"};

/// The attention interface of a model from Transformers. kNative: the framework has its own models.
enum class AttentionApi : std::uint8_t { kNative, kSdpa, kFlash, kFlex };
inline constexpr std::string_view kAttentionApiNames[] = {"native", "sdpa", "flash_attention",
                                                          "flex_attention"};

/// The behaviors of a training framework that change which ops and buffers a training step has. The
/// framework's timing parameters are in cost/stack_profile.h. The files scenarios/stacks/*.json
/// specify both.
struct Traits {
  /// Whether attention is one fused kernel. Unfused attention writes its scores to memory.
  bool flash_attention = true;
  bool attention_dropout = false;  ///< unfused attention saves a dropout mask for the scores
  StageBalance stage_balance = StageBalance::kUniform;
  /// Pipeline messages are split among the tensor-parallel ranks and all-gathered by the receiving
  /// stage.
  bool scatter_gather_p2p = false;
  bool p2p_overlap = false;  ///< compute does not wait for pipeline sends to finish
  /// Enables p2p_overlap for interleaved schedules, like Megatron-LM's --overlap-p2p-communication.
  bool interleaved_p2p_overlap = false;
  /// Whether the `interleaved` pipeline schedule follows recent Megatron-LM, which processes
  /// microbatches in groups and allows a smaller last group. Unlike older versions, it has no
  /// special case that runs all forward passes first if there is only one group.
  bool interleaves_groups = false;
  bool interleaves_evenly = false;  ///< That schedule has the equal groups of PyTorch instead.
  bool p2p_host_wait = false;       ///< the CPU waits for each message (torch.cuda.synchronize)
  /// Whether sequence parallelism saves all-gathered inputs for the backward pass instead of
  /// gathering them again.
  bool gathered_inputs_kept = false;
  /// Whether sequence parallelism all-gathers into two permanent buffers (GlobalMemoryBuffer in
  /// Megatron-LM, and its counterpart in nanotron). They hold the gathered inputs and gradients
  /// that are not saved for the backward pass.
  bool gather_buffers_resident = false;
  bool tensor_overlap = false;  ///< tensor-parallel collectives overlap with their GEMMs
  bool fp32_gradients = true;   ///< gradients accumulate in fp32 (else in the weight type)
  /// Whether the framework keeps 16-bit gradients in addition to their fp32 accumulators.
  bool fp32_accumulation_copy = false;
  /// Each weight gradient is written to a temporary and accumulated by a separate kernel, as
  /// autograd does. If false, the wgrad GEMM accumulates in place (Megatron-LM's gradient
  /// accumulation fusion of 2022).
  bool autograd_accumulation = false;
  bool fp32_grad_reduce = true;  ///< gradients are reduced across ranks in fp32
  /// ZeRO shards each weight tensor separately, in Python code that runs after the backward pass
  /// (nanotron).
  bool zero_by_tensor = false;
  /// Gradients are clipped by their global norm, which is reduced over the model-parallel group and
  /// read by the host.
  bool grad_norm_clip = true;
  bool fused_bias_gelu = true, fused_norm = true;
  bool fused_loss = true;  ///< whether training.loss defaults to Loss::kFused or to Loss::kPlain
  LossForm plain_loss_form = LossForm::kUpcast, fused_loss_form = LossForm::kFusedFp32,
           chunked_loss_form = LossForm::kChunkedFp32;
  /// The wgrad GEMMs accumulate in place and return an unused dummy gradient to autograd.
  /// Transformer Engine keeps one dummy tensor per weight shape (get_dummy_wgrad).
  bool stand_in_gradients = false;
  bool layer_graphs = false;  ///< each pass of a layer is launched as one CUDA graph
  /// The vocabulary is padded to a multiple of vocab_divisor * tp.
  std::int64_t vocab_divisor = 128;
  Bytes gemm_workspace{0};  ///< cuBLAS workspace in the framework's allocator (PyTorch)
  // The remaining fields are documented in trait_fields.cpp.
  bool blas_workspaces = false, expandable_segments = false;
  bool fp32_weights = false;
  bool fsdp2 = false;
  bool deepspeed_engine = false;
  std::int64_t reduce_bucket_size = 0;
  std::int64_t sub_group_size = 1'000'000'000;
  std::int64_t max_live_parameters = 1'000'000'000;
  std::optional<std::int64_t> max_reuse_distance = {};
  std::int64_t reuse_distance() const { return max_reuse_distance.value_or(max_live_parameters); }
  bool deepspeed_tensors = true;  ///< False only in live runs, which handle whole modules.
  bool contiguous_gradients = true;
  bool pin_optimizer = true, pin_parameters = true;
  std::int64_t omp_num_threads = 0;
  bool sharded_bf16_optimizer = false;
  bool embedding_in_root = true;
  bool defer_grad_sync = false;
  bool set_grads_to_none = false;
  bool gradient_bucket_copy = false;
  bool foreach_optimizer = false;
  bool checkpoint_early_stop = false;
  bool packed_qkv = true;
  bool contiguous_qkv = false;
  bool dtensor = false;
  bool fp32_norm = false;
  bool routing_weights_in_activation = false;
  bool requantize_attention_output = false;
  bool frozen_transpose_cache = true;
  bool fused_compression = false;
  std::optional<bool> fp32_adapters = {};
  bool fused_adapters = false;
  bool fsdp_keeps_layer_inputs = false;
  bool expert_modules = false;
  bool eager_ring = false;
  bool shifted_logits = false;
  bool evaluation_logits = false;
  bool tower_input_gradients = false;
  bool tower_window_loop = false;
  bool efficient_attention = false;
  bool fp32_softmax = false;
  bool pooling_indices = false;
  AttentionApi attn_implementation = AttentionApi::kNative;
  PackageVersions packages = {};
  bool fp32_head_copy = false;
  bool fp32_chunk_gradient = false;
  bool checkpoints_submodules = false;
  bool dense_document_mask = false;
  bool fp32_dequantization = false;
  bool trl_dpo = false;
  bool fsdp_reduces_in_16_bits = false;
  bool rms_norm_kernel = false;
  bool moe_graph_breaks = false;
  bool recompute_all_to_all = false;
  bool flex_attention = false;
  bool round_robin_balance = false;
  bool einsum_dispatch = false;
  bool unsharded_moe = false;
  bool dpo_casts_logits = false;
  bool megatron_core = false;
  /// Live runs shard each of Muon's matrices, even for Megatron-Core. No file sets this.
  bool shards_muon_matrices = false;
  bool ring_saves_one_block = false;
  bool half_moments_use_remainders = false;
  bool loss_parallel = true;
  bool pad_to_largest_expert = false;
  bool multi_rank_bucket_allreduce = true;
  bool memory_efficient_linear = true;
  bool static_receive_buffers = false;
  bool pytorch_pipeline = false;
  bool has_pytorch_stages() const { return pytorch_pipeline || static_receive_buffers; }
  ExpertKernel expert_kernel = ExpertKernel::kGroupedMm;
  DispatcherLibrary dispatcher_library = DispatcherLibrary::kNative;
  std::int64_t loss_chunks = 0, deferred_head_gradients = 0;

  bool operator==(const Traits&) const = default;
};

}  // namespace stepcast
