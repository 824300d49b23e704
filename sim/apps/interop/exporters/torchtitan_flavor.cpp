#include "sim/apps/interop/exporters/torchtitan_flavor.h"

#include <cstdint>

#include "sim/apps/interop/exporters/model_constants.h"
#include "sim/apps/interop/exporters/python_parts.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// The keyword arguments of a Python call, one on each line.
class Keywords {
 public:
  explicit Keywords(std::size_t indent) : indent_(indent) {}

  Keywords& code(std::string_view name, std::string_view value) {
    text_.append("\n").append(indent_, ' ').append(name).append("=").append(value).append(",");
    return *this;
  }
  Keywords& number(std::string_view name, std::int64_t value) {
    return code(name, std::to_string(value));
  }
  Keywords& boolean(std::string_view name, bool value) {
    return code(name, value ? "True" : "False");
  }
  /// Adds the argument `name` with the value `groups`, or with None if `experts` does not use
  /// group-limited routing.
  Keywords& groups(std::string_view name, const Experts& experts, std::int64_t groups) {
    return code(name, experts.groups > 1 ? std::to_string(groups) : "None");
  }
  const std::string& text() const { return text_; }

 private:
  std::size_t indent_;
  std::string text_;
};

std::string_view titan_score_function(const Experts& experts) {
  return experts.score == Experts::Score::kSigmoid ? "\"sigmoid\"" : "\"softmax\"";
}

void add_attention_sizes(Keywords& sizes, const Model& model, std::string_view family) {
  sizes.number("dim", model.hidden_size)
      .number("n_layers", model.num_layers)
      .number("n_heads", model.num_heads);
  if (family == "qwen3") sizes.number("head_dim", model.head_dim);
  const LatentAttention& latent = model.latent_attention;
  if (!latent.is_used()) {
    sizes.number("n_kv_heads", model.num_kv_heads);
    return;
  }
  sizes.number("q_lora_rank", latent.query_rank)
      .number("kv_lora_rank", latent.key_value_rank)
      .number("qk_nope_head_dim", latent.head_dim)
      .number("qk_rope_head_dim", latent.rotary_head_dim)
      .number("v_head_dim", latent.value_head_dim)
      .number("n_dense_layers", model.experts.dense_layers);
}

std::string release_moe_arguments(const Experts& experts) {
  return Keywords(8)
      .number("num_experts", experts.count)
      .number("top_k", experts.per_token)
      .number("num_shared_experts", experts.shared_ffn_hidden_size / experts.ffn_hidden_size)
      .code("score_func", titan_score_function(experts))
      .groups("num_expert_groups", experts, experts.groups)
      .groups("num_limited_groups", experts, experts.groups_per_token)
      .boolean("route_norm", true)
      .boolean("score_before_experts", false)
      .text();
}

/// Returns Python code that adds `model` to the torchtitan release as a custom model size
/// ("flavor"). In the release, a flavor is a dataclass instance, so the code copies an existing
/// flavor and replaces its dimensions.
std::string release_flavor(const Model& model, const std::string& family) {
  Keywords sizes(4);
  add_attention_sizes(sizes, model, family);
  sizes.number("vocab_size", model.vocab_size);
  const Experts& experts = model.experts;
  // torchtitan's Llama computes its FFN size as 8/3 * dim * ffn_dim_multiplier, rounded up to a
  // multiple of multiple_of. Choose both settings so that the result is exactly ffn_hidden_size.
  if (family == "llama3")
    sizes.number("multiple_of", model.ffn_hidden_size)
        .code("ffn_dim_multiplier", std::to_string(model.ffn_hidden_size) + " / " +
                                        std::to_string(4 * model.hidden_size));
  if (family == "qwen3")
    sizes.number("hidden_dim", model.ffn_hidden_size)
        .boolean("qk_norm", model.qk_norm == QkNorm::kPerHead)
        .boolean("enable_weight_tying", model.tied_embeddings)
        .boolean("moe_enabled", experts.are_used());
  if (family == "deepseek_v3") sizes.number("inter_dim", model.ffn_hidden_size);
  if (experts.are_used())
    sizes.number("moe_inter_dim", experts.ffn_hidden_size)
        .code("moe_args", "moe.MoEArgs(" + release_moe_arguments(experts) + "\n    )");
  return "import dataclasses\n\nfrom torchtitan.models import " + family +
         (experts.are_used() ? ", moe" : "") + "\n\nflavors = " + family +
         ".get_train_spec().model_args\nflavors[\"" + std::string(kCustomTitanFlavor) +
         "\"] = dataclasses.replace(\n    flavors[\"" + (family == "deepseek_v3" ? "671B" : "8B") +
         "\"]," + sizes.text() + "\n)\n";
}

/// Returns the Python call that builds the per-layer configurations of `model`, for torchtitan's
/// main branch.
std::string main_layers(const Model& model, const std::string& family) {
  Keywords sizes(8);
  add_attention_sizes(sizes, model, family);
  sizes.code("rope", "rope").code("attn_backend", "attn_backend");
  const Experts& experts = model.experts;
  if (!experts.are_used())
    return "_build_" + family + "_layers(" +
           sizes.number("hidden_dim", model.ffn_hidden_size).text();
  sizes.number("num_experts", experts.count)
      .number("moe_hidden_dim", experts.ffn_hidden_size)
      .code("moe_comm_backend", "moe_comm_backend");
  if (family == "qwen3")
    return "_build_qwen3_moe_layers(" + sizes.number("top_k", experts.per_token).text();
  sizes.number("dense_hidden_dim", model.ffn_hidden_size)
      .number("num_shared_experts", experts.shared_ffn_hidden_size / experts.ffn_hidden_size)
      .number("router_top_k", experts.per_token)
      .code("router_score_func", titan_score_function(experts))
      .groups("router_num_expert_groups", experts, experts.groups)
      .groups("router_num_limited_groups", experts, experts.groups_per_token)
      .boolean("router_route_norm", true)
      .code("mscale", "1.0")
      .code("non_blocking_capacity_factor", "None");
  return "_build_dsv3_layers(" + sizes.text();
}

/// Returns Python code that defines a custom flavor for torchtitan's main branch, where a flavor is
/// a function. The generated function starts from a built-in flavor that matches the model's tied
/// or untied embeddings, and overrides its dimensions.
std::string main_flavor(const Model& model, const std::string& family) {
  const bool is_deepseek = family == "deepseek_v3";
  const std::string flavors =
      is_deepseek ? "family.deepseekv3_configs" : "family." + family + "_configs";
  const std::string tied = family == "qwen3" ? "4B" : "3B";
  const std::string similar =
      is_deepseek ? "[\"671B\"](attn_backend, moe_comm_backend)"
                  : "[\"" + (model.tied_embeddings ? tied : "8B") + "\"](attn_backend)";
  return "from torchtitan.models import " + family +
         " as family\n\n\n"
         "def sized_model(attn_backend, moe_comm_backend=\"standard\", **_):\n    model = " +
         flavors + similar + "\n    model.dim = model.tok_embeddings.embedding_dim = " +
         std::to_string(model.hidden_size) +
         "\n    model.norm.normalized_shape = model.lm_head.in_features = model.dim"
         "\n    model.vocab_size = model.tok_embeddings.num_embeddings = "
         "model.lm_head.out_features = " +
         std::to_string(model.vocab_size) +
         "\n    rope = model.layers[0].attention.rope\n    rope.dim = " +
         std::to_string(is_deepseek ? model.latent_attention.rotary_head_dim : model.head_dim) +
         "\n    model.layers = family." + main_layers(model, family) +
         "\n    )\n    return model\n\n\n" + flavors + "[\"" + std::string(kCustomTitanFlavor) +
         "\"] = sized_model\n";
}

std::string flavor_assignment(std::string_view attribute, double value) {
  return "flavor." + std::string(attribute) + " = " + number_text(value) + "\n";
}

/// Appends to `code` the Python statements that configure RoPE scaling, and returns whether they
/// reproduce `scaling` exactly. torchtitan's llama3 and deepseek_v3 scale RoPE by default, so if
/// the model does not use their kind of scaling, the statements disable it with a factor of 1.
bool add_titan_rope_scaling(std::string& code, std::string_view family, const RopeScaling& scaling,
                            std::int64_t seq_len) {
  const bool is_llama = family == "llama3";
  if (family == "qwen3") return scaling.type.empty();
  if (scaling.type != (is_llama ? "llama3" : "yarn") || scaling.original_positions == 0) {
    code += flavor_assignment(is_llama ? "rope_scaling_args.scaling_factor" : "rope_factor", 1);
    return scaling.type.empty();
  }
  if (is_llama) {
    code += flavor_assignment("rope_scaling_args.scaling_factor", scaling.factor) +
            flavor_assignment("rope_scaling_args.low_freq_factor", scaling.low_freq_factor) +
            flavor_assignment("rope_scaling_args.high_freq_factor", scaling.high_freq_factor) +
            flavor_assignment("rope_scaling_args.original_max_position_embeddings",
                              scaling.original_positions);
    return true;
  }
  code += flavor_assignment("rope_factor", scaling.factor) +
          flavor_assignment("original_seq_len", scaling.original_positions) +
          flavor_assignment("beta_fast", scaling.beta_fast) +
          flavor_assignment("beta_slow", scaling.beta_slow) +
          flavor_assignment("mscale", scaling.mscale_all_dim);
  // The export is exact only under these two conditions, because torchtitan applies YaRN only
  // beyond the original context length and has a single setting for mscale and mscale_all_dim.
  return static_cast<double>(seq_len) > scaling.original_positions &&
         scaling.mscale == scaling.mscale_all_dim;
}

TitanConstants release_constants(const Scenario& scenario, const TitanModel& titan,
                                 const ModelConstants& constants) {
  const std::string family(titan.name);
  TitanConstants result;
  result.code = "\nfrom torchtitan.models import " + family + "\n\nflavor = " + family +
                ".get_train_spec().model_args[\"" + std::string(titan.flavor) + "\"]\n" +
                flavor_assignment("rope_theta", constants.rope_theta.value());
  if (constants.norm_epsilon) result.code += flavor_assignment("norm_eps", *constants.norm_epsilon);
  if (!add_titan_rope_scaling(result.code, family, constants.scaling, scenario.training.seq_len))
    result.to_set.push_back("The model's " + rope_scaling_text(constants.scaling) +
                            ": torchtitan's " + family + " does not reproduce it.");
  if (constants.rotary_fraction < 1)
    result.to_set.emplace_back(
        "The model's partial_rotary_factor: torchtitan has no such setting.");
  return result;
}

}  // namespace

std::string custom_titan_flavor(const Scenario& scenario, TitanVersion version) {
  const TitanModel titan = find_titan_model(scenario.model, version).value();
  if (titan.flavor != kCustomTitanFlavor) return "";
  const std::string family(titan.name);
  return version == TitanVersion::kMain ? main_flavor(scenario.model, family)
                                        : release_flavor(scenario.model, family);
}

TitanConstants titan_constants(const Scenario& scenario, TitanVersion version,
                               const LaunchOptions& options) {
  const TitanModel titan = find_titan_model(scenario.model, version).value();
  const ModelConstants constants = read_model_constants(options.model_config);
  const bool is_release = version == TitanVersion::kRelease;
  TitanConstants result;
  if (is_release && constants.rope_theta)
    result = release_constants(scenario, titan, constants);
  else if (constants.rope_theta)
    result.to_set.push_back(
        "RoPE and the epsilon of the norms are those of torchtitan's " + std::string(titan.name) +
        "; the model has a base of " + number_text(*constants.rope_theta, 15) +
        (constants.scaling.type.empty() ? "" : " with " + rope_scaling_text(constants.scaling)) +
        (constants.norm_epsilon ? ", and an epsilon of " + number_text(*constants.norm_epsilon)
                                : "") +
        ".");
  else if (!options.dataset.empty() || !options.checkpoint.empty())
    result.to_set.push_back(
        "The base and the scaling of RoPE, and the epsilon of the norms: they are those of "
        "torchtitan's " +
        std::string(titan.name) + "; compare them with the model's config.json.");
  if (options.dataset.empty() || !scenario.model.experts.are_used() || titan.name != "qwen3")
    return result;
  if (is_release) result.code += python_part("torchtitan_flavor:qwen_balancing");
  result.to_set.emplace_back(
      is_release ? "The conversion of the result: a bias balances the experts, and Qwen3 in "
                   "Transformers has no such bias."
                 : "The load balancing of the experts: check that torchtitan's qwen3 has it.");
  return result;
}

}  // namespace stepcast
