#include "sim/apps/rl/generation/decoder.h"

#include <algorithm>
#include <cmath>

#include "sim/base/numerics/portable_math.h"
#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// GEMMs are timed for 1, 2, 4, ... 8,192 tokens.
constexpr std::size_t kTimedSizes = 14;
/// The sampler's memory per logit: 2 bytes for the 16-bit value and 4 for its fp32 copy.
constexpr double kBytesPerLogit = 6;
/// Bytes per logit of a sampler that sorts the logits for top-k and top-p. vLLM logs 1.26 GiB for
/// 256 sequences of Llama 3 (its pull request 10511), and 1.42 GiB for Qwen2.5 (its issue 13882).
constexpr double kBytesPerSortedLogit = 38;

/// Returns the time for `tokens` tokens, where times[i] is the time for 2^i tokens. Interpolates
/// linearly between entries. Beyond the last entry, the time is proportional to `tokens`.
Seconds time_for(double tokens, const std::vector<Seconds>& times) {
  if (tokens <= 0) return Seconds(0);
  double size = 1;
  for (std::size_t i = 0; i + 1 < times.size(); ++i, size *= 2)
    if (tokens < 2 * size)
      return times[i] + (times[i + 1] - times[i]) * std::max(tokens / size - 1, 0.0);
  return times.back() * (tokens / size);
}

/// Returns one tensor-parallel rank's shard of `gemm`, for a batch of `tokens` tokens. Of the
/// weight's two dimensions, the one that is not the hidden size is divided by `tp`.
Kernel decoding_gemm(Kernel gemm, std::int64_t tokens, const Model& model, std::int64_t tp) {
  std::int64_t& split = gemm.dims[gemm.dims[1] == model.hidden_size ? 2 : 1];
  constexpr std::int64_t kAlignment = 16;  // Shards are assumed to be aligned for tensor cores.
  split = std::max<std::int64_t>(split / tp / kAlignment, 1) * kAlignment;
  gemm.dims[0] = tokens;
  return gemm;
}

/// Converts `gemm` to a batched GEMM over the MoE experts that receive at least one token. If each
/// of n tokens chooses k of E experts uniformly and independently, an expert is idle with
/// probability (1 - k / E)^n. So E (1 - (1 - k / E)^n) experts are active on average, and the n k
/// input rows are divided among them.
Kernel for_active_experts(Kernel gemm, const Experts& experts) {
  const auto count = static_cast<double>(experts.count);
  const auto tokens = static_cast<double>(gemm.dims[0]);
  const double chosen = static_cast<double>(experts.per_token) / count;
  const double active =
      chosen >= 1 ? count : count * (1 - exponential(tokens * natural_log(1 - chosen)));
  gemm.dims[0] = std::llround(std::max(tokens * chosen * count / active, 1.0));
  gemm.dims[3] = std::llround(active);
  return gemm;
}

/// Returns the KV cache bytes that one rank stores per token in one layer. If `tp` exceeds the
/// number of KV heads, heads are replicated so that each rank has one. With multi-head latent
/// attention (MLA), every rank stores the whole latent vector.
double cache_bytes_of(const Model& layer, std::int64_t value_dim, std::int64_t tp) {
  const LatentAttention& latent = layer.latent_attention;
  constexpr std::int64_t kElementBytes = 2;
  if (latent.is_used())
    return static_cast<double>(kElementBytes * (latent.key_value_rank + latent.rotary_head_dim));
  const std::int64_t heads = std::max<std::int64_t>(layer.num_kv_heads / tp, 1);
  return static_cast<double>(kElementBytes * (layer.head_dim + value_dim) * heads);
}

/// Returns the bytes that one rank stores for a sequence in one recurrent layer: its fp32 state,
/// and the 16-bit inputs in the window of its convolution.
double state_bytes_of(const Model& model, Mixer mixer, std::int64_t tp) {
  const auto bytes = [tp](std::int64_t state, std::int64_t window, std::int64_t channels) {
    return static_cast<double>(4 * state + 2 * (window - 1) * channels) / static_cast<double>(tp);
  };
  if (mixer == Mixer::kMamba2) {
    const Mamba2& mamba = model.mamba;
    const std::int64_t width = mamba.heads * mamba.head_dim;
    return bytes(width * mamba.state_dim, mamba.conv_window,
                 width + 2 * mamba.groups * mamba.state_dim);
  }
  const DeltaRule& delta = model.delta_rule;
  const std::int64_t values = delta.value_heads * delta.value_head_dim;
  return bytes(values * delta.key_head_dim, delta.conv_window,
               2 * delta.key_heads * delta.key_head_dim + values);
}

/// Returns the workspace bytes that vLLM subtracts from its memory budget before it sizes the KV
/// cache. This is the larger of the peak memory of a prefill's MLP and that of the sampler, plus
/// memory allocated outside PyTorch. CUDA graph memory is not included, because vLLM does not count
/// it against the budget.
double workspace_of(const Model& model, const EngineSettings& settings, double bytes_per_logit) {
  // The memory allocated outside PyTorch. vLLM's logs show 0.02 to 0.09 GiB on one GPU, and 0.2 GiB
  // or more with NCCL.
  const double outside_gib = settings.tp > 1 ? 0.5 : 0.1;
  const double outside = outside_gib * 0x1p30;
  const std::int64_t width = model.experts.are_used()
                                 ? model.experts.per_token * model.experts.ffn_hidden_size
                                 : model.ffn_hidden_size;
  // Assume that prefill's peak memory per token is three 16-bit activations of the MLP's width
  // (gate, up and gate * up), plus four of the hidden size.
  constexpr double kBytesPerMlpElement = 6, kBytesPerHiddenElement = 8;
  const double prefill =
      kPrefillChunk *
      (kBytesPerMlpElement * static_cast<double>(width) / static_cast<double>(settings.tp) +
       kBytesPerHiddenElement * static_cast<double>(model.hidden_size));
  return outside + std::max(prefill, bytes_per_logit * static_cast<double>(settings.max_num_seqs *
                                                                           model.vocab_size));
}

/// Returns one rank's FLOPs to attend to one cached token in one layer: one multiply-add per head
/// for each element of the key and of the value. In multi-head latent attention (MLA), the latent
/// vector serves as both key and value.
double attention_flops_of(const Model& layer, std::int64_t value_dim, std::int64_t tp) {
  const LatentAttention& latent = layer.latent_attention;
  const std::int64_t width = latent.is_used() ? 2 * latent.key_value_rank + latent.rotary_head_dim
                                              : layer.head_dim + value_dim;
  return static_cast<double>(2 * width * layer.num_heads) / static_cast<double>(tp);
}

std::vector<LayerRun> runs_of(const Model& model) {
  return model.layer_runs.empty() ? std::vector<LayerRun>(1) : model.layer_runs;
}

/// Returns the bandwidth from a GPU to the other GPUs of its engine. A mesh has links for each
/// peer.
BytesPerSec engine_bandwidth(const Node& node, std::int64_t tp) {
  if (tp > node.gpus) return node.nic_bandwidth * static_cast<double>(node.nics);
  if (node.intra != IntraNode::kMesh) return node.intra_bandwidth;
  std::int64_t links = 0;
  for (const MeshLink& link : node.mesh)
    if (std::min(link.a, link.b) == 0 && std::max(link.a, link.b) < tp) links += link.count;
  return node.intra_bandwidth * static_cast<double>(std::max<std::int64_t>(links, 1));
}

Dtype sixteen_bits_of(const Device& device) {
  return device.peak_bf16 > FlopsPerSec{} ? Dtype::kBf16 : Dtype::kFp16;
}

}  // namespace

std::string why_not_decodable(const Model& model) {
  if (!is_layer_stack(model) || !model.causal || model.num_labels > 0)
    return "it is not a causal language model";
  if (model.blocks) return "it has generic blocks";
  return model.has_sparse_attention() ? "it has sparse attention" : "";
}

std::string why_not_divisible(const Model& model, std::int64_t tp) {
  const auto must_divide = [](const char* field, std::int64_t count) {
    return "must divide model." + std::string(field) + " = " + std::to_string(count);
  };
  if (model.delta_rule.key_heads % tp != 0)
    return must_divide("delta_rule.key_heads", model.delta_rule.key_heads);
  if (model.mamba.heads % tp != 0) return must_divide("mamba.heads", model.mamba.heads);
  for (const LayerRun& run : runs_of(model)) {
    if (run.used_mixer() != Mixer::kAttention) continue;
    const Model layer = as_layer(model, {run});
    if (layer.num_heads % tp != 0) return must_divide("num_heads", layer.num_heads);
    if (layer.num_kv_heads % tp != 0 && tp % layer.num_kv_heads != 0)
      return must_divide("num_kv_heads", layer.num_kv_heads) + ", or be a multiple of it";
  }
  return "";
}

Decoder::Decoder(const Model& model, const Topology& topology, const DeviceProfile& profile,
                 const NetworkProfile& network, const EngineSettings& settings)
    : settings_(settings),
      layers_(static_cast<double>(model.num_layers)),
      hidden_(static_cast<double>(model.hidden_size)),
      cpu_speed_(topology.node.cpu_speed),
      spans_nodes_(settings.tp > topology.node.gpus),
      memory_bandwidth_(topology.device.memory_bandwidth),
      link_bandwidth_(engine_bandwidth(topology.node, settings.tp)) {
  Model served = model;
  served.more_predictions = 0;
  const CostModel costs(topology.device, profile, network, {});
  time_gemms(served, topology.device, costs);
  size_cache(served, topology.device, costs);
}

void Decoder::time_gemms(const Model& model, const Device& device, const CostModel& costs) {
  const ModelParts parts = parts_of(model);
  std::vector<double> counts(parts.kinds.size());
  for (const ModelParts::Run& run : parts.runs) counts[run.kind] += static_cast<double>(run.count);
  layer_gemms_ = expert_gemms_ = head_gemms_ = std::vector<Seconds>(kTimedSizes);
  // The sequence length is a placeholder: decoding_gemm() replaces each GEMM's number of rows.
  const LocalShape shape{
      .seq_len = 1024, .dtype = sixteen_bits_of(device), .padded_vocab = model.vocab_size};
  for (std::size_t kind = 0; kind < counts.size(); ++kind) {
    const bool is_head = kind == parts.runs.back().kind;
    bool has_experts = false;
    for (const Operator& op : parts.kinds[kind](shape).operators)
      for (const KernelCall& call : op.forward) {
        if (call.kernel.kind != KernelKind::kGemmForward) continue;
        const bool is_routed = op.projection.routed;
        has_experts |= is_routed;
        std::vector<Seconds>& layer_times = is_routed ? expert_gemms_ : layer_gemms_;
        std::vector<Seconds>& times = is_head ? head_gemms_ : layer_times;
        for (std::size_t i = 0; i < kTimedSizes; ++i) {
          Kernel gemm = decoding_gemm(call.kernel, std::int64_t{1} << i, model, settings_.tp);
          if (settings_.fp8 && !is_head) gemm.dtype = Dtype::kFp8;
          if (is_routed)
            gemm = for_active_experts(gemm, model.experts);
          else
            kernels_.push_back(gemm);
          times[i] += costs.kernel(gemm).time * counts[kind];
        }
      }
    if (has_experts) moe_layers_ += counts[kind];
  }
}

void Decoder::size_cache(const Model& model, const Device& device, const CostModel& costs) {
  const std::vector<LayerRun> runs = runs_of(model);
  std::int64_t period = 0;
  for (const LayerRun& run : runs) period += run.count;
  double token_bytes = 0, windowed_bytes = 0, state_bytes = 0;
  for (const LayerRun& run : runs) {
    const double layers = layers_ * static_cast<double>(run.count) / static_cast<double>(period);
    if (is_recurrent(run.used_mixer()))
      state_bytes += layers * state_bytes_of(model, run.used_mixer(), settings_.tp);
    if (run.used_mixer() != Mixer::kAttention) continue;
    const Model layer = as_layer(model, {run});
    const std::int64_t value_dim = run.value_head_dim > 0 ? run.value_head_dim : layer.head_dim;
    const double bytes = cache_bytes_of(layer, value_dim, settings_.tp);
    token_bytes += layers * bytes;
    const Seconds read(std::max(bytes / memory_bandwidth_.value(),
                                attention_flops_of(layer, value_dim, settings_.tp) /
                                    device.peak(sixteen_bits_of(device)).value()));
    const std::int64_t window = std::max(run.window, run.chunk);
    const std::int64_t heads = std::max<std::int64_t>(layer.num_heads / settings_.tp, 1);
    const auto chunk = static_cast<std::int64_t>(kPrefillChunk);
    const Seconds prefill = costs
                                .kernel({.kind = KernelKind::kFlashAttentionForward,
                                         .dtype = sixteen_bits_of(device),
                                         .causal = true,
                                         .dims = {1, heads, heads, chunk, chunk, layer.head_dim}})
                                .time;
    reads_.push_back({read * layers, prefill * (2 * layers / (kPrefillChunk * kPrefillChunk)),
                      static_cast<double>(window)});
    if (window > 0) windowed_bytes += layers * bytes;
    cache_use_.window = std::max(cache_use_.window, window);
  }
  token_bytes = std::max(token_bytes, 1.0);
  cache_use_.windowed_share = windowed_bytes / token_bytes;
  cache_use_.state = state_bytes / token_bytes;
  state_update_ = Seconds(2 * state_bytes / memory_bandwidth_.value());
  // vLLM quantizes the layers, but neither the embedding nor the output head.
  const ParameterCount count = count_parameters(model);
  const std::int64_t in_fp8 = settings_.fp8 ? count.total - count.embedding - count.head : 0;
  weights_ = Bytes((2 * count.total - in_fp8) / settings_.tp);
  const auto tokens_with = [&](double bytes_per_logit) {
    const double cache =
        settings_.memory_utilization * static_cast<double>(device.memory_capacity.value()) -
        static_cast<double>(weights_.value()) - workspace_of(model, settings_, bytes_per_logit);
    return static_cast<std::int64_t>(std::max(cache, 0.0) / token_bytes);
  };
  cache_tokens_ = tokens_with(kBytesPerLogit);
  least_cache_tokens_ = tokens_with(kBytesPerSortedLogit);
}

Iteration Decoder::iteration(double sequences, double context_tokens, double prefill_tokens) const {
  const double tokens = sequences + prefill_tokens;
  const double elements = tokens * hidden_ * layers_;
  Iteration work{
      .sequences = sequences,
      .gemms = time_for(tokens, layer_gemms_) + time_for(sequences, head_gemms_),
      .experts = time_for(tokens, expert_gemms_),
      .attention = state_update_ * sequences,
      .vector_pass = Seconds(elements / memory_bandwidth_.value()),
      // Each layer all-reduces its 16-bit hidden states twice, which makes 4 bytes per element.
      .all_reduces = Seconds(settings_.tp > 1 ? 4 * elements / link_bandwidth_.value() : 0)};
  for (const CacheRead& read : reads_) {
    const double attended =
        read.window > 0 ? std::min(context_tokens, sequences * read.window) : context_tokens;
    work.attention += read.per_token * attended;
  }
  return work;
}

Iteration Decoder::prefill(double context) const {
  Iteration work = iteration(0, 0, kPrefillChunk);
  for (const CacheRead& read : reads_)
    work.attention +=
        read.per_score *
        (kPrefillChunk * (read.window > 0 ? std::min(context, read.window) : context));
  return work;
}

Seconds Decoder::gpu_time(const Iteration& work, const EngineCosts& costs) const {
  double all_reduce = 0;  // the latency of each of a layer's two all-reduces
  if (settings_.tp != 1) all_reduce = spans_nodes_ ? costs.network_all_reduce : costs.all_reduce;
  return work.gemms * costs.gemm_factor + work.experts * costs.expert_factor +
         work.attention / costs.attention_efficiency + work.vector_pass * costs.layer_bytes +
         work.all_reduces / costs.all_reduce_efficiency +
         Seconds(layers_ * (costs.layer + 2 * all_reduce) + moe_layers_ * costs.moe_layer);
}

Seconds Decoder::time(const Iteration& work, const EngineCosts& costs) const {
  double launches = 0;
  if (!settings_.cuda_graphs) {
    launches = layers_ * costs.eager_layer;
    if (settings_.tp > 1) launches *= costs.eager_tp_factor;
    if (moe_layers_ > 0) launches *= costs.eager_moe_factor;
    if (settings_.has_adapters) launches *= costs.eager_adapter_factor;
  }
  // This CPU time overlaps with the GPU time, because vLLM and SGLang process the sequences'
  // outputs while the GPU runs the next iteration.
  const Seconds beside((launches + costs.sequence * work.sequences) / cpu_speed_);
  return std::max(gpu_time(work, costs), beside) + Seconds(costs.iteration / cpu_speed_);
}

}  // namespace stepcast
