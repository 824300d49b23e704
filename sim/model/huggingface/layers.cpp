#include "sim/model/huggingface/layers.h"

#include <algorithm>

#include "sim/base/words.h"
#include "sim/model/layer_runs.h"

namespace stepcast {
namespace {

constexpr const char* kWriteByHand = "; write the model as tools/manual/models.md describes";

/// Returns the shortest pattern that, repeated, gives `layers`.
std::vector<LayerRun> shortest_pattern(const std::vector<LayerRun>& layers) {
  // Compute the Knuth-Morris-Pratt prefix function: border[i] is the length of the longest proper
  // prefix of layers[0..i] that is also its suffix. The shortest period is layers.size() -
  // border.back().
  std::vector<std::size_t> border(layers.size());
  for (std::size_t i = 1, matched = 0; i < layers.size(); ++i) {
    while (matched > 0 && !layers[i].is_like(layers[matched])) matched = border[matched - 1];
    if (layers[i].is_like(layers[matched])) ++matched;
    border[i] = matched;
  }
  std::vector<LayerRun> runs;
  for (std::size_t i = 0; i < layers.size() - border.back(); ++i) append_layer(runs, layers[i]);
  return runs;
}

class LayerReader {
 public:
  LayerReader(HuggingFaceConfig& config, const Family& family, const std::string& type,
              Model& model)
      : config_(config), family_(family), type_(type), model_(model) {}

  void read() {
    if (family_.has(Family::kLatentAttention) && config_.flag("use_mla", true))
      read_latent_attention(config_, model_);
    else if (family_.has(Family::kLatentAttention))
      for (const char* key : {"qk_nope_head_dim", "qk_rope_head_dim", "v_head_dim"})
        config_.mark_read(key);
    read_experts();
    model_.ffn_hidden_size = config_.size("intermediate_size_mlp", model_.ffn_hidden_size);
    const LayerRun plain = plain_layer(model_);
    layers_.assign(static_cast<std::size_t>(model_.num_layers), plain);
    read_listed_moe_layers();
    read_rotary_layers();
    read_local_attention();
    if (type_ == "gemma4_text") read_gemma4();
    if (std::ranges::count(layers_, Mixer::kMamba2, &LayerRun::mixer) > 0) read_mamba();
    if (type_ == "nemotron-nas") read_searched_blocks();
    const std::vector<LayerRun> runs = shortest_pattern(layers_);
    if (runs.size() > 1 || !runs.front().is_like(plain)) model_.layer_runs = runs;
  }

 private:
  void read_experts() {
    const std::int64_t number = config_.count("experts");
    if (number < 2 || (type_ == "gemma4_text" && !config_.flag("enable_moe_block"))) {
      // Dense Granite 4 models give their MLP width as the width of the shared expert.
      if (type_ == "granitemoehybrid") model_.ffn_hidden_size = config_.size("shared_ffn");
      return;
    }
    if (!family_.has(Family::kExperts))
      return config_.reject_as_unsupported(
          "model_type",
          "= \"" + type_ + "\" has no experts, but the file gives it some" + kWriteByHand);
    Experts& experts = model_.experts;
    experts.count = number;
    experts.per_token = config_.size("top_k");
    experts.ffn_hidden_size = config_.size("expert_ffn", model_.ffn_hidden_size);
    experts.shared_ffn_hidden_size =
        config_.count("shared_ffn", config_.count("shared_experts") * experts.ffn_hidden_size);
    experts.latent_size = config_.count("expert_latent");
    experts.shared_gate = family_.has(Family::kSharedGate) && experts.shared_ffn_hidden_size > 0;
    experts.balance_bias = family_.has(Family::kExpertBias);
    experts.scales_inputs = type_ == "llama4_text";
    const bool sigmoid = family_.has(Family::kSigmoidRouter);
    if (config_.text("scoring_func", sigmoid ? "sigmoid" : "softmax") == "sigmoid")
      experts.score = Experts::Score::kSigmoid;
    experts.groups = std::max<std::int64_t>(1, config_.count("n_group"));
    if (config_.text("topk_method") == "greedy" && !sigmoid) experts.groups = 1;
    const std::int64_t chosen = config_.count("topk_group");
    experts.groups_per_token = chosen > 0 ? std::min(chosen, experts.groups) : experts.groups;
    read_dense_layers();
  }

  /// Reads which layers have a dense MLP instead of experts. If the config lists them explicitly,
  /// all dense layers must precede the first MoE layer.
  void read_dense_layers() {
    Experts& experts = model_.experts;
    experts.dense_layers = config_.count("dense_layers");
    // Beside a list of the MoE layers, the period has no effect and may be 0.
    experts.every = config_.value("moe_layers")
                        ? std::max<std::int64_t>(1, config_.count("moe_every"))
                        : config_.size("moe_every", 1);
    if (config_.size("moe_layer_freq", 1) != 1)
      config_.reject_as_unsupported("moe_layer_freq", "of more than 1 is not modeled");
    if (const auto end = config_.value("moe_layer_end_index");
        end && end->as_integer() != -1 && end->as_integer() < model_.num_layers - 1)
      config_.reject_as_unsupported("moe_layer_end_index",
                                    "= " + end->excerpt() + " is supported only at the last layer");
    const char* const key =
        config_.value("mlp_layer_types") ? "mlp_layer_types" : "mlp_only_layers";
    std::int64_t layer = 0, dense = 0;
    for (const JsonValue& entry : config_.list(key)) {
      const std::int64_t index = entry.as_integer().value_or(layer++);
      if (entry.as_string() != "sparse" && index != dense++)
        return config_.reject_as_unsupported(
            key, "has dense layers after MoE layers, which is not supported");
    }
    if (layer > 0 || dense > 0) experts.dense_layers = dense;
    // Transformers counts the period from layer 0, and Experts from the end of the dense layers.
    if (experts.every > 1) experts.dense_layers -= experts.dense_layers % experts.every;
  }

  /// Reads Llama 4's list of MoE layers, which replaces their period if the two differ.
  void read_listed_moe_layers() {
    if (!config_.value("moe_layers") || !model_.experts.are_used()) return;
    const std::vector<JsonValue> listed = config_.list("moe_layers");
    std::vector<LayerRun> marked = layers_;
    bool is_periodic = true;
    for (std::int64_t index = 0; LayerRun & layer : marked) {
      layer.experts = std::ranges::count(listed, std::optional(index), &JsonValue::as_integer) > 0;
      is_periodic &= layer.experts == has_experts(model_.experts, index++);
    }
    if (is_periodic) return;
    model_.experts.every = 1;
    if (std::ranges::any_of(marked, &LayerRun::experts))
      layers_ = marked;
    else
      model_.experts = {};
  }

  /// Returns the list `key`, which has one entry per layer, or an empty list if the key is absent.
  /// Reports an error and returns an empty list if there are too few entries. Extra entries are
  /// allowed, because configs of truncated models keep the original list.
  std::vector<JsonValue> per_layer(std::string_view key) {
    std::vector<JsonValue> entries = config_.list(key);
    if (entries.empty() || entries.size() >= layers_.size()) return entries;
    config_.reject(key, "has " + std::to_string(entries.size()) +
                            " entries, but needs one for each of the " +
                            std::to_string(layers_.size()) + " layers");
    return {};
  }

  /// Reads which layers use RoPE. Despite its name, the list no_rope_layers has a 1 for each layer
  /// that does use RoPE.
  void read_rotary_layers() {
    const std::vector<JsonValue> listed = per_layer("no_rope_layers");
    const auto period = static_cast<std::size_t>(config_.count("no_rope_layer_interval"));
    for (std::size_t i = 0; i < layers_.size(); ++i)
      layers_[i].rotary =
          listed.empty() ? period == 0 || (i + 1) % period != 0 : listed[i].as_integer() != 0;
    if (type_ == "granitemoehybrid" && config_.text("position_embedding_type") != "rope")
      model_.position_embedding = PositionEmbedding::kNone;
  }

  /// Returns the sliding window in tokens, or 0 if it is disabled. A window that covers the model's
  /// entire context counts as disabled, unless layer_types says which layers have it.
  std::int64_t window() {
    if (!family_.has(Family::kWindow)) return 0;
    const std::int64_t tokens = config_.count("sliding_window");
    if (!config_.flag("use_sliding_window", true)) return 0;
    const bool covers_context = tokens >= config_.count("positions", tokens + 1);
    return covers_context && !config_.value("layer_types") ? 0 : tokens;
  }

  /// Returns N if every Nth layer uses full attention, or 0 if there is no such pattern. EXAONE
  /// gives a string of N letters instead of a number: "LLLG" means three local layers and one
  /// global layer.
  std::size_t full_attention_period() {
    const auto pattern = config_.value("sliding_window_pattern");
    if (pattern && pattern->is_string()) return pattern->as_string()->size();
    return static_cast<std::size_t>(config_.count("sliding_window_pattern"));
  }

  void read_local_attention() {
    const std::int64_t tokens = window();
    const std::int64_t chunk = type_ == "llama4_text" ? config_.count("attention_chunk_size") : 0;
    const std::vector<JsonValue> types = per_layer("layer_types");
    const std::size_t period = full_attention_period();
    const auto boundary = static_cast<std::size_t>(config_.count("max_window_layers"));
    const bool has_full_start =
        type_ == "dots1" || (type_.starts_with("qwen") && !family_.has(Family::kExperts));
    const std::size_t first = has_full_start ? boundary : 0;
    for (std::size_t i = 0; i < layers_.size(); ++i) {
      LayerRun& layer = layers_[i];
      bool is_local = i >= first && (period == 0 || (i + 1) % period != 0);
      if (type_ == "qwen2_moe" && i >= boundary) is_local = false;
      if (chunk > 0) is_local = layer.rotary;
      if (type_ == "smollm3") is_local = !layer.rotary;
      if (type_ == "cwm") is_local = i % 4 != 0;
      if (type_ == "granitemoehybrid" && types.empty()) layer.mixer = Mixer::kMamba2;
      if (!types.empty()) {
        const std::string name = types[i].as_string().value_or("");
        is_local = is_one_of(name, {"sliding_attention", "chunked_attention"});
        if (type_ == "granitemoehybrid" && is_one_of(name, {"mamba", "linear_attention"}))
          layer.mixer = Mixer::kMamba2;
        else if (!is_local && !is_one_of(name, {"full_attention", "attention"}))
          return config_.reject_as_unsupported(
              "layer_types", "has " + types[i].excerpt() +
                                 ", which is not supported for model_type \"" + type_ + "\"" +
                                 kWriteByHand);
      }
      layer.window = is_local ? tokens : 0;
      layer.chunk = is_local ? chunk : 0;
      if (!is_local && tokens > 0 && family_.has(Family::kNoRopeIfFull)) layer.rotary = false;
      is_local_.push_back(is_local);
    }
  }

  /// Reads the Mamba-2 layers of Granite 4.
  void read_mamba() {
    const std::int64_t heads = config_.size("mamba_n_heads", 128);
    const std::int64_t width = config_.size("mamba_expand", 2) * model_.hidden_size;
    if (width % heads != 0)
      config_.reject("mamba_n_heads",
                     "= " + std::to_string(heads) +
                         " must divide mamba_expand * hidden_size = " + std::to_string(width));
    if (config_.flag("mamba_proj_bias"))
      config_.reject_as_unsupported("mamba_proj_bias", "= true is not modeled");
    if (!config_.flag("mamba_conv_bias", true))
      config_.reject_as_unsupported("mamba_conv_bias", "= false is not modeled");
    model_.mamba = {.heads = heads,
                    .head_dim = width / heads,
                    .groups = config_.size("mamba_n_groups", 1),
                    .state_dim = config_.size("mamba_d_state", 256),
                    .conv_window = config_.size("mamba_d_conv", 4)};
  }

  /// Reads Gemma 4's layers. Its full-attention layers have larger heads, and its MoE layers keep
  /// the dense MLP as a shared expert.
  void read_gemma4() {
    for (const char* const key : {"hidden_size_per_layer_input", "num_kv_shared_layers"})
      if (const std::int64_t number = config_.count(key); number > 0)
        config_.reject_as_unsupported(
            key, "= " + std::to_string(number) +
                     ": per-layer embeddings and keys shared between layers are not modeled");
    const bool keys_as_values = config_.flag("attention_k_eq_v");
    const auto overrides = config_.value("per_layer_config");
    std::int64_t head_dim = config_.size("global_head_dim", model_.head_dim);
    std::int64_t kv_heads = keys_as_values
                                ? config_.size("num_global_key_value_heads", model_.num_kv_heads)
                                : model_.num_kv_heads;
    // per_layer_config replaces both keys, and omits the sizes that equal the model's. Read only
    // its first entry, because Transformers writes the same one for every full-attention layer.
    if (overrides) {
      const std::vector<std::string> listed = overrides->keys();
      const auto size = [&](const char* key, std::int64_t otherwise) {
        const auto given =
            listed.empty() ? std::nullopt : overrides->member(listed[0])->member(key);
        return given ? given->as_integer().value_or(0) : otherwise;
      };
      head_dim = size("head_dim", model_.head_dim);
      kv_heads = size("num_key_value_heads", model_.num_kv_heads);
    }
    if (head_dim < 1 || kv_heads < 1 || model_.num_heads % kv_heads != 0)
      return config_.reject(overrides ? "per_layer_config" : "num_global_key_value_heads",
                            "must give positive sizes, with key-value heads that divide the " +
                                std::to_string(model_.num_heads) + " query heads");
    for (std::size_t i = 0; i < is_local_.size(); ++i) {
      if (is_local_[i] && i + 1 < layers_.size()) continue;
      layers_[i].window = 0;
      layers_[i].head_dim = head_dim;
      layers_[i].num_kv_heads = kv_heads;
      layers_[i].keys_as_values = keys_as_values;
    }
    if (!model_.experts.are_used()) return;
    model_.experts.shared_ffn_hidden_size = model_.ffn_hidden_size;
    // Gemma 4's router has one scale parameter per expert. Model these scales as the per-expert
    // routing bias, which has the same size.
    model_.experts.balance_bias = true;
    model_.moe_branch_norms = true;
  }

  /// Reads Llama-Nemotron's per-layer sizes, which are the result of an architecture search.
  void read_searched_blocks() {
    const std::vector<JsonValue> blocks = per_layer("block_configs");
    bool is_supported = !blocks.empty();
    for (std::size_t i = 0; is_supported && i < layers_.size(); ++i)
      is_supported = read_block(blocks[i], layers_[i]);
    std::erase_if(layers_, [](const LayerRun& layer) { return !layer.attention && !layer.mlp; });
    model_.num_layers = std::ssize(layers_);
    if (is_supported && !layers_.empty()) return;
    layers_.resize(1);
    config_.reject_as_unsupported(
        "block_configs",
        "is supported only if every attention has no_op or an n_heads_in_group that divides the "
        "heads, and every ffn has no_op or an ffn_mult");
  }

  bool read_block(const JsonValue& block, LayerRun& layer) const {
    const auto number = [&](const char* half, const char* key) {
      const auto settings = block.member(half);
      const auto found = settings ? settings->member(key) : std::nullopt;
      if (found && found->is_boolean()) return *found->as_boolean() ? 1.0 : 0.0;
      return std::clamp(found ? found->as_number().value_or(0) : 0, 0.0, 1e4);
    };
    layer.attention = number("attention", "no_op") == 0;
    layer.mlp = number("ffn", "no_op") == 0;
    const auto group = static_cast<std::int64_t>(number("attention", "n_heads_in_group"));
    const auto width = static_cast<std::int64_t>(2 * number("ffn", "ffn_mult") *
                                                 static_cast<double>(model_.hidden_size) / 3);
    if ((layer.attention && (group == 0 || model_.num_heads % group != 0)) ||
        (layer.mlp && width == 0) || number("attention", "replace_with_linear") != 0 ||
        number("ffn", "replace_with_linear") != 0)
      return false;
    constexpr std::int64_t kMultiple = 256;
    if (layer.attention) layer.num_kv_heads = model_.num_heads / group;
    if (layer.mlp) layer.ffn_hidden_size = (width + kMultiple - 1) / kMultiple * kMultiple;
    return true;
  }

  HuggingFaceConfig& config_;
  const Family& family_;
  const std::string& type_;
  Model& model_;
  std::vector<LayerRun> layers_;  ///< the settings of each layer, not yet run-length encoded
  std::vector<bool> is_local_;
};

}  // namespace

void read_head_counts(HuggingFaceConfig& config, Model& model) {
  model.num_heads = config.size("heads");
  model.num_kv_heads = config.size("kv_heads", model.num_heads);
  if (!config.value("kv_heads") && model.num_heads % model.num_kv_heads != 0)
    model.num_kv_heads = model.num_heads;
}

void read_latent_attention(HuggingFaceConfig& config, Model& model) {
  const LatentAttention latent{
      .query_rank = config.count("q_lora_rank"),
      .key_value_rank = config.size("kv_lora_rank"),
      .head_dim = config.size("qk_nope_head_dim"),
      .rotary_head_dim = config.size("qk_rope_head_dim"),
      .value_head_dim = config.size("v_head_dim", model.hidden_size / model.num_heads)};
  model.latent_attention = latent;
  model.num_kv_heads = model.num_heads;
  model.head_dim = latent.head_dim + latent.rotary_head_dim;
}

void read_huggingface_layers(HuggingFaceConfig& config, const Family& family,
                             const std::string& type, Model& model) {
  LayerReader(config, family, type, model).read();
}

}  // namespace stepcast
