// The config keys and default values in this file follow the configuration classes of Transformers.
// Multi-token prediction modules are omitted, as in Transformers.
#include "sim/model/huggingface/hybrids.h"

#include <algorithm>
#include <optional>
#include <string>

#include "sim/base/words.h"
#include "sim/model/huggingface/layers.h"
#include "sim/model/layer_runs.h"

namespace stepcast {
namespace {

/// The valid range for the number of layers. The upper limit bounds the loops over a config's
/// layers.
constexpr IntegerRange kHybridLayers = {.min = 1, .max = 100'000};

/// Config keys and settings that cause no warning although they are never read. They only restate
/// behavior that is fixed for the model families that use them.
constexpr std::string_view kSettingsOfHybrids =
    "add_cross_attention=false attn_output_gate=true output_gate_type mla_use_nope=true "
    "moe_layer_freq=1 moe_router_activation_func scoring_func expand mamba_expand mamba_hidden_act "
    "mlp_only_layers=[] n_shared_experts=1  mamba_proj_bias=false num_hash_layers head_dim";

class HybridReader {
 public:
  HybridReader(Fields& fields, std::string_view defaults, Model& model)
      : fields_(fields), config_(fields, defaults), model_(model) {
    model.hidden_size = config_.size("hidden_size");
    model.vocab_size = config_.size("vocab_size");
    read_head_counts(config_, model);
    model.ffn_hidden_size = config_.size("ffn", config_.size("expert_ffn", 0));
    if (model.ffn_hidden_size == 0) model.ffn_hidden_size = config_.size("ffn");
    model.norm = Norm::kRmsNorm;
    model.position_embedding = PositionEmbedding::kRotary;
    model.norm_bias = model.linear_bias = model.qkv_bias = false;
    // Transformers does not tie the weights of Kimi Linear, whatever the key says.
    model.tied_embeddings =
        config_.flag("tie_word_embeddings") && config_.text("model_type") != "kimi_linear";
    for (const char* const key : {"attention_bias", "mlp_bias", "use_bias"})
      if (config_.flag(key))
        fields.reject_as_unsupported(key, "= true is not modeled for this model_type");
  }

  void qwen_dense() {
    swiglu_layers();
    model_.head_dim = config_.size("head_dim", 256);
    model_.qk_norm = QkNorm::kPerHead;
    model_.attention_output_gate = model_.fp32_norm = true;
    model_.delta_rule = {.key_heads = config_.size("linear_num_key_heads", 16),
                         .value_heads = config_.size("linear_num_value_heads", 32),
                         .key_head_dim = config_.size("linear_key_head_dim", 128),
                         .value_head_dim = config_.size("linear_value_head_dim", 128),
                         .conv_window = config_.size("linear_conv_kernel_dim", 4)};
    const std::int64_t interval = config_.size("full_attention_interval", 4);
    for (std::size_t i = 0; i < layers_.size(); ++i)
      if (static_cast<std::int64_t>(i + 1) % interval != 0)
        layers_[i].mixer = Mixer::kGatedDeltaNet;
    read_layer_types(Mixer::kGatedDeltaNet);
  }

  void qwen_moe() {
    qwen_dense();
    if (!read_experts()) return;
    model_.experts.shared_ffn_hidden_size = config_.size("shared_expert_intermediate_size", 512);
    model_.experts.shared_gate = true;
    model_.experts.every = config_.size("decoder_sparse_step", 1);
    for (LayerRun* const layer : listed_layers(config_.value("mlp_only_layers"), 0))
      layer->experts = false;
  }

  void kimi_linear() {
    latent_attention_and_experts(1);
    DeltaRule& rule = model_.delta_rule;
    rule.key_heads = config_.size("linear_num_heads", 32);
    rule.key_head_dim = config_.size("linear_head_dim", 128);
    rule.conv_window = config_.size("linear_conv_kernel_dim", 4);
    for (std::size_t i = 0; i < layers_.size(); ++i) {
      layers_[i].mixer = i > 0 && i % 4 == 0 ? Mixer::kAttention : Mixer::kKda;
      layers_[i].rotary = false;
    }
    if (const auto nested = config_.value("linear_attn_config")) read_kda(*nested);
    rule.value_heads = rule.key_heads;
    rule.value_head_dim = rule.key_head_dim;
    read_layer_types(Mixer::kKda);
    // The attention output gate is modeled only if queries use a low-rank projection. Otherwise,
    // leave its key unread, so that the user is warned that the key is not modeled.
    if (model_.latent_attention.query_rank > 0)
      model_.attention_output_gate = config_.flag("mla_use_output_gate");
  }

  void deepseek_v32() { sparse_attention(64); }
  void glm_moe_dsa() {
    sparse_attention(32);
    const std::int64_t period = config_.size("index_topk_freq", 1);
    const std::int64_t offset = config_.count("index_skip_topk_offset", 2);
    for (std::int64_t i = 0; LayerRun & layer : layers_)
      layer.indexer = std::max<std::int64_t>(++i - offset, 0) % period == 0;
    const auto pattern = config_.value("index_topk_pattern");
    const std::string letters = pattern ? pattern->as_string().value_or("") : "";
    for (std::size_t i = 0; i < std::min(letters.size(), layers_.size()); ++i)
      layers_[i].indexer = letters[i] != 'S';
    for (const char* const key : {"index_topk_pattern", "indexer_types"})
      for (std::size_t i = 0; const bool is_full : choices(key, "full", "shared"))
        layers_[i++].indexer = is_full;
  }

  /// Reads a DeepSeek-V4 config. The routers' balancing bias and hash table are buffers, so they
  /// are not counted as parameters.
  void deepseek_v4() {
    model_.num_kv_heads = 1;
    model_.head_dim = config_.size("head_dim", 512);
    model_.attention_sinks = true;
    model_.residual_streams = config_.size("hc_mult", 4);
    model_.grouped_output = {.groups = config_.size("o_groups", 8),
                             .rank = config_.size("o_lora_rank", 1024)};
    model_.latent_attention = {
        .query_rank = config_.size("q_lora_rank", 1024),
        .rotary_head_dim = config_.size("qk_rope_head_dim", model_.head_dim / 8)};
    model_.indexer = {.heads = config_.size("index_n_heads", 64),
                      .head_dim = config_.size("index_head_dim", 128),
                      .top_k = config_.size("index_topk", 512)};
    swiglu_layers();
    read_compressed_layers();
    // Ignore this key. It selects the MoE layers that route by a hash, and those have the same
    // weights as other MoE layers.
    config_.mark_read("mlp_layer_types");
    if (!read_experts()) return fields_.reject("n_routed_experts", "must be given");
    model_.experts.score = Experts::Score::kSigmoid;
    model_.experts.shared_ffn_hidden_size = model_.experts.ffn_hidden_size;
  }

  void nemotron_h() {
    model_.position_embedding = PositionEmbedding::kNone;
    model_.head_dim = config_.size("head_dim attention_head_dim", 128);
    model_.activation = Activation::kSquaredRelu;
    require_text("mlp_hidden_act", "relu2");
    if (!config_.flag("use_conv_bias", true))
      fields_.reject_as_unsupported("use_conv_bias", "= false is not modeled");
    model_.mamba = {.heads = config_.size("mamba_num_heads", 128),
                    .head_dim = config_.size("mamba_head_dim", 64),
                    .groups = config_.size("mamba_n_groups n_groups", 8),
                    .state_dim = config_.size("ssm_state_size", 128),
                    .conv_window = config_.size("mamba_d_conv conv_kernel", 4)};
    if (!read_single_blocks()) return;
    if (!read_experts())
      return fields_.reject("n_routed_experts", "must be given, since the model has MoE layers");
    route_by_sigmoid();
    model_.experts.shared_ffn_hidden_size = config_.size("moe_shared_expert_intermediate_size");
  }

  /// Warns about unread keys, and stores the layers in the model, run-length encoded. Clears the
  /// Mamba and delta-rule sizes if the model has no recurrent layer.
  void finish() {
    config_.name_unread_keys(kSettingsOfHybrids, model_);
    model_.num_layers = static_cast<std::int64_t>(layers_.size());
    std::vector<LayerRun>& runs = model_.layer_runs;
    for (const LayerRun& layer : layers_) append_layer(runs, layer);
    if (runs.size() == 1 && runs.front().is_like(plain_layer(model_))) runs.clear();
    if (std::ranges::any_of(runs, is_recurrent, &LayerRun::mixer)) return;
    model_.delta_rule = {};
    model_.mamba = {};
  }

 private:
  void require_text(std::string_view key, const std::string& modeled) {
    config_.mark_read(key);
    if (const std::string value = fields_.text(key, modeled); value != modeled)
      fields_.reject_as_unsupported(
          key, "= \"" + value + "\" is not modeled for this model_type; use \"" + modeled + "\"");
  }

  /// Returns the strings of the list `key`, or none if the file has no such list.
  std::vector<std::string> names(std::string_view key) {
    std::vector<std::string> all;
    for (const JsonValue& name : config_.list(key)) all.push_back(name.as_string().value_or(""));
    return all;
  }
  /// Reads the per-layer list `key`, and returns true for each entry that equals `yes` and false
  /// for each that equals `no`. The result is empty if the list is absent or invalid.
  std::vector<bool> choices(std::string_view key, const std::string& yes, const std::string& no) {
    std::vector<bool> chosen;
    for (const std::string& name : names(key)) {
      if (name != yes && name != no) {
        fields_.reject_as_unsupported(
            key, "has \"" + name + "\", which is not modeled; known: " + yes + ", " + no);
        return {};
      }
      chosen.push_back(name == yes);
    }
    if (chosen.empty() || chosen.size() == layers_.size()) return chosen;
    fields_.reject(
        key, "lists " + std::to_string(chosen.size()) +
                 " layers, but must list num_hidden_layers = " + std::to_string(layers_.size()));
    return {};
  }
  /// Returns the layers whose numbers appear in `list`. `first` is 0 if the list numbers layers
  /// from 0, and 1 if it numbers them from 1.
  std::vector<LayerRun*> listed_layers(const std::optional<JsonValue>& list, std::int64_t first) {
    std::vector<LayerRun*> listed;
    for (const JsonValue& number : list ? list->elements() : std::vector<JsonValue>()) {
      const std::int64_t layer = number.as_integer().value_or(-1);
      if (layer >= first && layer - first < std::ssize(layers_))
        listed.push_back(&layers_[static_cast<std::size_t>(layer - first)]);
      else
        fields_.reject("num_hidden_layers", "= " + std::to_string(layers_.size()) +
                                                " has no layer " + number.excerpt() + ", which " +
                                                list->path().substr(list->path().rfind('.') + 1) +
                                                " lists; change one of them");
    }
    return listed;
  }

  void swiglu_layers() {
    model_.activation = Activation::kSwiglu;
    model_.gated_mlp = true;
    if (fields_.text("hidden_act", "") == "situ")
      model_.warnings.push_back(
          {.path = config_.key("hidden_act"),
           .message = "= \"situ\" is simulated as SwiGLU, which has the same weights",
           .code = "approximated_activation"});
    else
      require_text("hidden_act", "silu");
    config_.mark_read("num_hidden_layers");
    layers_.assign(static_cast<std::size_t>(fields_.integer("num_hidden_layers", kHybridLayers)),
                   plain_layer(model_));
  }
  void read_layer_types(Mixer linear) {
    const std::vector<bool> is_linear =
        choices("layer_types", "linear_attention", "full_attention");
    for (std::size_t i = 0; i < is_linear.size(); ++i)
      layers_[i].mixer = is_linear[i] ? linear : Mixer::kAttention;
  }

  /// Reads the MoE sizes into the model. Returns false if the config has no experts.
  bool read_experts() {
    Experts& experts = model_.experts;
    experts.count = config_.count("experts");
    if (experts.count == 0) return false;
    experts.per_token = config_.size("top_k");
    experts.ffn_hidden_size = config_.size("expert_ffn");
    experts.latent_size = config_.size("expert_latent", 0);
    return true;
  }
  void route_by_sigmoid() {
    Experts& experts = model_.experts;
    experts.score = Experts::Score::kSigmoid;
    experts.balance_bias = true;
    experts.groups = config_.size("n_group", 1);
    experts.groups_per_token = std::min(config_.size("topk_group", 1), experts.groups);
  }

  void latent_attention_and_experts(std::int64_t dense_layers) {
    read_latent_attention(config_, model_);
    swiglu_layers();
    if (!read_experts()) return;
    route_by_sigmoid();
    Experts& experts = model_.experts;
    experts.shared_ffn_hidden_size = config_.count("shared_experts", 1) * experts.ffn_hidden_size;
    const std::vector<bool> sparse = choices("mlp_layer_types", "sparse", "dense");
    config_.mark_read("first_k_dense_replace");
    if (sparse.empty()) experts.dense_layers = config_.count("first_k_dense_replace", dense_layers);
    for (std::size_t i = 0; i < sparse.size(); ++i) layers_[i].experts = sparse[i];
  }

  /// Reads the Kimi Delta Attention (KDA) settings from the nested object in which Kimi's own
  /// configs store them. These configs number the layers from 1.
  void read_kda(const JsonValue& nested) {
    DeltaRule& rule = model_.delta_rule;
    if (!nested.is_object()) return;
    Fields own(nested, fields_.problems());
    HuggingFaceConfig sizes(own, "");
    rule.key_heads = sizes.size("num_heads", rule.key_heads);
    rule.key_head_dim = sizes.size("head_dim", rule.key_head_dim);
    rule.conv_window = sizes.size("short_conv_kernel_size", rule.conv_window);
    for (LayerRun* const layer : listed_layers(sizes.value("full_attn_layers"), 1))
      layer->mixer = Mixer::kAttention;
    for (LayerRun* const layer : listed_layers(sizes.value("kda_layers"), 1))
      layer->mixer = Mixer::kKda;
    rule.full_rank_gate = sizes.flag("use_full_rank_gate");
    sizes.name_unread_keys("", model_);
  }

  void sparse_attention(std::int64_t heads) {
    latent_attention_and_experts(3);
    // Ignore this key, because every layer of these families uses sparse attention.
    config_.mark_read("layer_types");
    model_.indexer = {.heads = config_.size("index_n_heads", heads),
                      .head_dim = config_.size("index_head_dim", 128),
                      .top_k = config_.size("index_topk", 2048)};
  }

  /// Reads each layer's attention compression. DeepSeek's configs list a compression ratio per
  /// layer, whereas those of Transformers list a layer type.
  void read_compressed_layers() {
    const std::vector<std::string> kinds = {"sliding_attention", "compressed_sparse_attention",
                                            "heavily_compressed_attention"};
    const std::vector<std::int64_t> usual = {0, 4, 128};
    std::vector<std::string> types = names("layer_types");
    const auto listed = config_.value("compress_ratios");
    const char* const key = types.empty() ? "compress_ratios" : "layer_types";
    if (listed && types.empty())
      for (const JsonValue& ratio : listed->elements()) {
        const auto at = std::ranges::find(usual, ratio.as_integer().value_or(-1));
        types.push_back(at == usual.end() ? ratio.excerpt()
                                          : kinds[static_cast<std::size_t>(at - usual.begin())]);
      }
    if (!types.empty() && types.size() < layers_.size())
      return fields_.reject(
          key, "must list num_hidden_layers = " + std::to_string(layers_.size()) + " layers");
    const auto rates = config_.value("compress_rates");
    const std::int64_t window = config_.size("sliding_window", 128);
    for (std::size_t i = 0; i < layers_.size(); ++i) {
      const std::string& type = !types.empty() ? types[i] : kinds[i > 2 && i % 2 == 1 ? 1 : 2];
      const auto kind = static_cast<std::size_t>(std::ranges::find(kinds, type) - kinds.begin());
      if (kind == kinds.size())
        return fields_.reject_as_unsupported(
            key, "has " + type + ", which is not modeled; known ratios: 0, 4, 128");
      const auto rate = rates ? rates->member(type) : std::nullopt;
      layers_[i].window = window;
      layers_[i].compress_ratio = std::clamp<std::int64_t>(
          rate ? rate->as_integer().value_or(usual[kind]) : usual[kind], 0, kHybridLayers.max);
      layers_[i].indexer = kind != 2;
    }
  }

  /// Reads a layer pattern in which each layer is a single block: Mamba, attention, MLP or MoE.
  /// Returns whether any layer is an MoE layer.
  bool read_single_blocks() {
    const bool listed = !names("layers_block_type").empty();
    const char* const key = listed ? "layers_block_type" : "hybrid_override_pattern";
    std::vector<std::string> blocks = names(key);
    config_.mark_read("hybrid_override_pattern");
    if (!listed)
      for (const char letter : fields_.text(key)) blocks.emplace_back(1, letter);
    if (blocks.empty() || std::ssize(blocks) > kHybridLayers.max) {
      fields_.reject(key, "must list 1 to 100000 layers");
      return false;
    }
    // The pattern determines the number of layers, so any other number gets a warning.
    if (const auto count = fields_.value().member("num_hidden_layers");
        count && count->as_integer() == std::ssize(blocks))
      config_.mark_read("num_hidden_layers");
    const auto is_moe = [](const std::string& block) { return is_one_of(block, {"E", "moe"}); };
    const bool has_experts = std::ranges::any_of(blocks, is_moe);
    for (const std::string& block : blocks) {
      LayerRun& layer = layers_.emplace_back(plain_layer(model_));
      layer.mlp = is_moe(block) || is_one_of(block, {"-", "mlp"});
      if (layer.mlp) {
        layer.mixer = Mixer::kNone;
        layer.experts = is_moe(block) || !has_experts;
      } else if (is_one_of(block, {"M", "mamba", "linear_attention"})) {
        layer.mixer = Mixer::kMamba2;
      } else if (!is_one_of(block, {"*", "attention", "full_attention"})) {
        fields_.reject(key, "has \"" + block +
                                "\", which is no layer; use M (mamba), * (attention), - (mlp) or "
                                "E (moe)");
        return false;
      }
    }
    return has_experts;
  }

  Fields& fields_;
  HuggingFaceConfig config_;  ///< tracks which keys were read, to warn about the others
  Model& model_;
  std::vector<LayerRun> layers_;  ///< the settings of each layer, not yet run-length encoded
};

struct HybridFamily {
  std::string_view model_type;
  void (HybridReader::*read)();
  std::string_view defaults = {};  ///< in the form of Family::defaults
};
constexpr HybridFamily kHybridFamilies[] = {
    {"qwen3_next", &HybridReader::qwen_moe, "kv_heads=2 ffn=5632 experts=512"},
    {"qwen3_5_text", &HybridReader::qwen_dense, "kv_heads=4"},
    {"qwen3_5_moe_text", &HybridReader::qwen_moe, "kv_heads=2 experts=256"},
    {"nemotron_h", &HybridReader::nemotron_h, "kv_heads=8 ffn=21504"},
    {"kimi_linear", &HybridReader::kimi_linear, "ffn=9216 experts=256 v_head_dim=128"},
    {"deepseek_v32", &HybridReader::deepseek_v32,
     "ffn=18432 experts=256 n_group=8 topk_group=4 q_lora_rank=1536 v_head_dim=128"},
    {"glm_moe_dsa", &HybridReader::glm_moe_dsa,
     "ffn=12288 experts=256 q_lora_rank=2048 v_head_dim=256"},
    {"deepseek_v4", &HybridReader::deepseek_v4}};

}  // namespace

bool read_huggingface_hybrid(Fields& fields, std::string_view type, Model& model) {
  const auto family = std::ranges::find(kHybridFamilies, type, &HybridFamily::model_type);
  if (family == std::end(kHybridFamilies)) return false;
  HybridReader reader(fields, family->defaults, model);
  (reader.*family->read)();
  reader.finish();
  return true;
}

}  // namespace stepcast
