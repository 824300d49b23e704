// The time of one iteration of an inference engine. GEMMs are timed by the device profile,
// attention by the bytes of the KV cache, and all else by the engine's own costs.
//
//   gpu  = GEMMs + attention + elementwise kernels + all-reduces + fixed latencies per layer
//   host = kernel launches (none with CUDA graphs) + a cost per sequence
//   time = max(gpu, host) + a cost per iteration
//
// The GPU terms add because each kernel needs the previous one's result. Each is an ideal time
// (Iteration) scaled by a factor (EngineCosts), so a fit can vary the factors without timing
// kernels again. Attention follows a roofline: a cached token takes the longer of its bytes at the
// memory bandwidth and its FLOPs at the peak. sim/rl/data/costs.json has the factors.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/quantity.h"
#include "sim/compute/kernels.h"
#include "sim/cost/cost_model.h"
#include "sim/generation/kv_cache.h"
#include "sim/model/model.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// An iteration prefills this many tokens, as with vLLM's `max_num_batched_tokens`.
constexpr double kPrefillChunk = 8192;

struct EngineSettings {
  std::int64_t tp = 1;
  double memory_utilization = 0.6;  ///< the share of a GPU for the weights and the KV cache
  bool cuda_graphs = true;
  std::int64_t max_num_seqs = 1024;
  bool fp8 = false;           ///< whether the weights are FP8; the KV cache always has 16 bits
  bool has_adapters = false;  ///< LoRA adapters are served without being merged.
};

/// What an engine such as vLLM or SGLang adds to its GEMMs. Times are in seconds.
/// sim/rl/rl_costs.cpp describes each.
struct EngineCosts {
  double gemm_factor = 0, expert_factor = 0, attention_efficiency = 0;
  double layer = 0, moe_layer = 0, layer_bytes = 0;
  double all_reduce = 0, network_all_reduce = 0, all_reduce_efficiency = 0;
  double eager_layer = 0, eager_tp_factor = 0, eager_moe_factor = 0, eager_adapter_factor = 0;
  double iteration = 0, sequence = 0;
};

/// The work of an iteration. Times are those at the rates of the profile or the datasheet.
struct Iteration {
  double sequences = 0;
  Seconds gemms, experts, attention;
  /// The time to move one byte for each element of the hidden states in every layer.
  Seconds vector_pass;
  Seconds all_reduces;
};

/// Returns why the decoding of `model` is not modeled, or "".
std::string why_not_decodable(const Model& model);

/// Returns the rule of vLLM that forbids `tp` GPUs for an engine of `model`, or "".
std::string why_not_divisible(const Model& model, std::int64_t tp);

class Decoder {
 public:
  /// `model` must be decodable. Throws Error(kUnsupported) if the profile cannot time its GEMMs.
  Decoder(const Model& model, const Topology& topology, const DeviceProfile& profile,
          const NetworkProfile& network, const EngineSettings& settings);

  /// These describe one GPU of the engine. The KV cache gets memory_utilization times the GPU's
  /// memory, minus the weights and the workspace.
  Bytes weights() const { return weights_; }
  std::int64_t cache_tokens() const { return cache_tokens_; }
  const CacheUse& cache_use() const { return cache_use_; }
  /// Returns the smaller cache capacity under the vLLM releases whose sampler sorts all logits.
  std::int64_t least_cache_tokens() const { return least_cache_tokens_; }

  /// Returns the work to extend `sequences` by a token each, and to prefill further tokens.
  Iteration iteration(double sequences, double context_tokens, double prefill_tokens = 0) const;
  Seconds gpu_time(const Iteration& work, const EngineCosts& costs) const;
  /// Returns the time with the host's launches, scheduling and sampling.
  Seconds time(const Iteration& work, const EngineCosts& costs) const;

  /// Returns the dense GEMMs between whose times the decoder interpolates, so that `stepcast
  /// profile` can measure them.
  const std::vector<Kernel>& kernels() const { return kernels_; }

 private:
  void time_gemms(const Model& model, const Device& device, const CostModel& costs);
  void size_cache(const Model& model, const Device& device);

  EngineSettings settings_;
  double layers_ = 0, moe_layers_ = 0, hidden_ = 0, cpu_speed_ = 1;
  bool spans_nodes_ = false;
  BytesPerSec memory_bandwidth_, link_bandwidth_;
  std::vector<Seconds> layer_gemms_, expert_gemms_, head_gemms_;  ///< for 1, 2, 4, ... tokens
  std::vector<Kernel> kernels_;
  struct CacheRead {
    Seconds per_token;  ///< the time to attend to one cached token, summed over a run of layers
    double window = 0;  ///< 0: all tokens are read
  };
  std::vector<CacheRead> reads_;
  Bytes weights_;
  /// The time to read and write one sequence's state in all recurrent layers.
  Seconds state_update_;
  CacheUse cache_use_;
  std::int64_t cache_tokens_ = 0, least_cache_tokens_ = 0;
};

}  // namespace stepcast
