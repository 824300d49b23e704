// What a training framework adds to the kernels: how long its CPU side takes to issue work, and how
// far its kernels are from the device profile's. One file per framework (scenarios/stacks/*.json);
// its structural traits, which change the program, are plan/plan.h's Traits and stand in the same
// file.
#pragma once

#include <string>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"
#include "sim/base/quantity.h"

namespace stepcast {

/// A way to cut the model, as fits know it.
struct PlanShape {
  std::int64_t tp = 1;
  std::int64_t pp = 1;
  bool operator==(const PlanShape&) const = default;
};

/// Every number is physical, bounded (read_stack_profile states the bounds), and may be fitted by
/// `stepcast fit` under the name of its field.
struct StackProfile {
  std::string name;
  Grade grade = Grade::kAssumed;
  /// Who wrote its attention and memory-bound kernels, where a device profile may have points of
  /// them ("stepcast": the live executor's); empty: not said.
  std::string kernel_library;
  /// Where its figures were fitted: generations of device, and precisions. Empty: not said.
  std::vector<std::string> fitted_generations;
  std::vector<Dtype> fitted_precisions;
  /// The plans among the rows of the fit. Empty: not said.
  std::vector<PlanShape> fitted_plans;
  std::int64_t fitted_seq_len = 0;  ///< the longest among those rows, in tokens; 0: not said
  bool fitted_experts = false;      ///< some of those rows had experts
  /// Whose fused attention it runs, by the names that device profiles have for it ("FA2", "FA3",
  /// "cuDNN"); empty: not said, the first of the device profile.
  std::string attention_implementation;
  bool flash_qla = false;  ///< The gated delta rule is FlashQLA's, not flash-linear-attention's.
  double gemm_efficiency = 1.0;       ///< of the device profile's sustained GEMM rate
  double expert_efficiency = 1.0;     ///< rate of grouped products, of that of other products
  double expert_fixed_rows = 0;       ///< the fixed work of one expert in a grouped GEMM, in rows
  double attention_efficiency = 1.0;  ///< of the device profile's flash-attention rate
  double memory_efficiency = 1.0;     ///< of the device profile's rate of memory-bound kernels
  /// Takes the place of gemm_efficiency where the device profile has times from training.
  double traced_gemm_efficiency = 1.0;
  /// The factor of gemm_efficiency that applies only on tensor cores; see gemm_efficiency_in().
  double tensor_core_efficiency = 1.0;
  /// Of the network profile's bandwidth between nodes, which is that of a benchmark of collectives
  /// alone. In training their ranks come late and their copies share SMs and memory with kernels.
  double network_efficiency = 1.0;
  double score_bytes = 12.0;             ///< bytes moved per attention score, forward, unfused
  double score_backward_ratio = 1.2;     ///< backward over forward of the same
  double fp32_score_ratio = 1.0;         ///< bytes moved per 32-bit score, relative to score_bytes
  double misaligned_head_factor = 10.0;  ///< time of attention products when head_dim % 8 != 0
  double unaligned_gemm_factor = 1.0;    ///< time of 16-bit GEMMs with rows that miss 16 bytes
  double logit_bytes = 16.0;       ///< bytes moved per logit in the loss, forward (backward alike)
  double update_traffic = 1.0;     ///< bytes moved by the optimizer / those of one fused kernel
  double rms_norm_traffic = 1.0;   ///< the same of RMS norms
  double rotary_traffic = 1.0;     ///< the same of rotary positions
  double permute_traffic = 2.5;    ///< the same of MoE permutations without permute_fusion
  double norm_launches = 1.0;      ///< CPU time of an RMS norm or rotary embedding, in kernels
  double expert_launches = 1.5;    ///< the same of one expert's GEMM without grouped_gemm
  double dequantize_bytes = 12.0;  ///< bytes moved to dequantize an NF4 or 8-bit weight
  double gptq_bytes = 21.0;        ///< bytes moved to dequantize a GPTQ weight
  // stack_choices.cpp sets the next five, and moe_costs.cpp and cost_model.cpp time them.
  bool grouped_gemm = true, permute_fusion = true, router_fusion = true;
  bool nvshmem_dispatch = false;
  double dispatch_efficiency = 1;  ///< `by_node` over NCCL on NVLink; not in the file
  /// The bytes that a wgrad GEMM reads and writes for each weight; 0: as for other results. It
  /// follows from the job's traits, and is not in the file.
  double gradient_traffic = 0;
  double power_limit_watts = 0;     ///< of each GPU; 0: the device's
  bool captured = false;            ///< kernels are launched as CUDA graphs: the CPU issues none
  bool is_eager = false;            ///< No compiler pads GEMMs or changes layouts; not in the file.
  bool blocking_launches = false;   ///< CUDA_LAUNCH_BLOCKING; not in the file
  Seconds launch_graph{10e-6};      ///< CPU time to launch a CUDA graph (Traits::layer_graphs)
  Seconds issue_forward{20e-6};     ///< CPU time per kernel issued in forward
  Seconds issue_backward{20e-6};    ///< the same in backward (autograd's thread)
  Seconds issue_linear{0};          ///< more for a linear module, and for its autograd node
  Seconds issue_counts{0};          ///< after the CPU has waited for the token counts of experts
  Seconds issue_update{10e-6};      ///< per optimizer kernel
  Seconds issue_expert{0};          ///< for each further expert of a grouped product
  Seconds issue_routing{0};         ///< for each route, permute and unpermute kernel
  Seconds issue_collective{40e-6};  ///< extra CPU time per collective
  Seconds issue_p2p{40e-6};         ///< per send or receive
  Seconds per_microbatch{0.5e-3};   ///< training loop, data
  Seconds per_step{10e-3};          ///< once per step: logging, scheduler, loss scaling
  Seconds ring_step_overhead{0};    ///< as in network_profile.h, beside training
  Seconds per_shard{0};             ///< per weight tensor and rank, where ZeRO shares out tensors
  Seconds per_fsdp_tensor{0};       ///< per weight tensor that FSDP gathers or reduces
  double speed_variation = 0;       ///< the default of Scenario::gpu_speed_variation
  // What a transfer takes of the GPU while its bytes move; kernels of the rank that run at that
  // time slow down accordingly. NCCL holds one SM per channel. Zero: kernels notice nothing.
  double collective_sms = 0;           ///< SMs that a collective holds
  double p2p_sms = 0;                  ///< SMs that a send or a receive holds
  double collective_memory_share = 0;  ///< of the memory bandwidth, that a collective uses
  double relative_sigma = 0.1;         ///< uncertainty left after fitting
  double expert_sigma = 0;             ///< the same of MoE steps, if that is more
  double unseen_plan_sigma = 0;        ///< the same of plans that are none of fitted_plans

  // Memory that no buffer of the program shows.
  Bytes context_memory{0};            ///< CUDA context, libraries, NCCL communicators
  Bytes communicator_memory{0};       ///< more for each kind of parallelism
  double fragmentation = 1.0;         ///< reserved by the allocator / needed, of non-static memory
  double expert_fragmentation = 1.0;  ///< a further factor, with dropless expert parallelism
  /// The software can recompute some layers or modules only, which no program here does.
  bool partial_recompute = false;

  /// Of the figures that were fitted, a print (scenario/stack_reader.h): copies with others are not
  /// what was fitted. Empty: not said.
  std::string fitted_figures;
  /// What was changed since its figures were fitted, for messages. Not read from files.
  std::string changes;
};

/// Reads the "costs" of a stack file; keys that are missing keep what `otherwise` has. Mistakes go
/// to `problems`; the result is to be used only when there are none.
StackProfile read_stack_profile(JsonValue value, Problems& problems,
                                const StackProfile& otherwise = {});

/// Returns the stack's efficiency of GEMMs and convolutions in `dtype`. FP32 runs on CUDA cores,
/// which need few bytes per second, and so are as fast in training as in a benchmark.
double gemm_efficiency_in(Dtype dtype, const StackProfile& stack);

/// Divides all CPU times of `stack` by `factor`.
void speed_up_host(StackProfile& stack, double factor);

/// Whether both have the same efficiencies, times and sizes: all that a prediction is made of.
bool same_figures(const StackProfile& a, const StackProfile& b);

/// Writes the same object; `source` says where the figures come from. A figure with its default
/// value may be omitted, unless the reader would then take another from `inherited`.
void write_stack_profile(JsonWriter& json, const StackProfile& profile, const std::string& source,
                         const StackProfile& inherited = {});

}  // namespace stepcast
