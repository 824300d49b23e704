#include "sim/apps/interop/exporters/transformers_config.h"

#include <algorithm>
#include <map>

#include "sim/apps/interop/exporters/read_back.h"
#include "sim/base/copy_json.h"
#include "sim/base/fields/field_spec.h"
#include "sim/base/plain_text.h"
#include "sim/frameworks/framework_check.h"
#include "sim/model/huggingface/describer.h"
#include "sim/model/huggingface/families.h"
#include "sim/model/huggingface/huggingface.h"
#include "sim/model/operators.h"
#include "sim/plan/adapted_model.h"

namespace stepcast {
namespace {

/// A configuration class of Transformers 5.17 and the config.json keys that it accepts. Only these
/// keys are written, because the class would silently ignore any other key. The generated file is
/// then parsed again to check that it fully describes the model.
struct ConfigClass {
  std::string_view model_type;
  /// The config.json keys specific to this class, separated by spaces. Each key's value is looked
  /// up under the same name in the map from config_values(). An entry "key=name" looks up `name`
  /// instead, as in "n_layer=num_hidden_layers".
  std::string_view keys;
  /// The keys that this class shares with other classes, in the same format as `keys`.
  std::string_view common_keys =
      "num_hidden_layers hidden_size num_attention_heads num_key_value_heads intermediate_size "
      "max_position_embeddings";
};

constexpr std::string_view kGpt2Keys =
    "n_layer=num_hidden_layers n_embd=hidden_size n_head=num_attention_heads "
    "n_inner=intermediate_size "
    "n_positions=max_position_embeddings activation_function=hidden_act attn_pdrop=dropout "
    "embd_pdrop=hidden_dropout resid_pdrop=hidden_dropout";
constexpr std::string_view kDeepseekKeys =
    "num_hidden_layers hidden_size num_attention_heads num_key_value_heads intermediate_size "
    "max_position_embeddings "
    "q_lora_rank kv_lora_rank qk_nope_head_dim qk_rope_head_dim v_head_dim num_experts_per_tok "
    "moe_intermediate_size n_shared_experts n_group topk_group";
constexpr std::string_view kQwenNextKeys =
    "num_hidden_layers hidden_size num_attention_heads num_key_value_heads intermediate_size "
    "max_position_embeddings "
    "head_dim layer_types linear_num_key_heads linear_num_value_heads linear_key_head_dim "
    "linear_value_head_dim linear_conv_kernel_dim";
constexpr std::string_view kFusedModules =
    "qkv_proj gate_up_proj query_key_value c_attn c_proj c_fc in_proj_qkvz in_proj_ba";

// If several classes can describe a model, the first is used, so better-known classes come first.
constexpr ConfigClass kConfigClasses[] = {
    {"llama", "head_dim hidden_act attention_bias mlp_bias"},
    {"mistral", "head_dim sliding_window"},
    {"ministral", "head_dim sliding_window layer_types"},
    {"mixtral",
     "head_dim sliding_window num_local_experts=num_experts num_experts_per_tok "
     "intermediate_size=moe_intermediate_size"},
    {"qwen2", "head_dim use_sliding_window sliding_window layer_types"},
    {"qwen3", "head_dim attention_bias use_sliding_window sliding_window layer_types"},
    {"qwen2_moe",
     "head_dim qkv_bias=attention_bias num_experts num_experts_per_tok moe_intermediate_size "
     "shared_expert_intermediate_size mlp_only_layers "
     "decoder_sparse_step=interleave_moe_layer_step"},
    {"qwen3_moe",
     "head_dim attention_bias num_experts num_experts_per_tok moe_intermediate_size "
     "mlp_only_layers decoder_sparse_step=interleave_moe_layer_step"},
    {"qwen3_5_text", "", kQwenNextKeys},
    {"qwen3_5_moe_text",
     "num_experts num_experts_per_tok moe_intermediate_size shared_expert_intermediate_size",
     kQwenNextKeys},
    {"qwen3_next",
     "num_experts num_experts_per_tok moe_intermediate_size shared_expert_intermediate_size "
     "mlp_only_layers",
     kQwenNextKeys},
    {"gemma", "head_dim hidden_act attention_bias"},
    {"gemma2",
     "head_dim query_pre_attn_scalar=head_dim attention_bias sliding_window layer_types "
     "final_logit_softcapping"},
    {"gemma3_text",
     "head_dim query_pre_attn_scalar=head_dim attention_bias sliding_window layer_types "
     "final_logit_softcapping"},
    {"gpt_oss",
     "head_dim sliding_window layer_types num_local_experts=num_experts num_experts_per_tok "
     "intermediate_size=moe_intermediate_size"},
    {"llama4_text",
     "head_dim attention_chunk_size no_rope_layers layer_types num_local_experts=num_experts "
     "num_experts_per_tok "
     "interleave_moe_layer_step intermediate_size_mlp=intermediate_size "
     "intermediate_size=moe_intermediate_size"},
    {"deepseek_v2", "n_routed_experts=num_experts first_k_dense_replace", kDeepseekKeys},
    {"deepseek_v3", "n_routed_experts=num_experts first_k_dense_replace", kDeepseekKeys},
    {"deepseek_v32",
     "n_routed_experts=num_experts mlp_layer_types index_n_heads index_head_dim index_topk",
     kDeepseekKeys},
    {"kimi_linear",
     "num_local_experts=num_experts mlp_layer_types layer_types "
     "linear_num_heads=linear_num_key_heads "
     "linear_head_dim=linear_key_head_dim linear_conv_kernel_dim",
     kDeepseekKeys},
    {"nemotron_h",
     "head_dim layers_block_type mamba_num_heads mamba_head_dim n_groups ssm_state_size "
     "conv_kernel "
     "n_routed_experts=num_experts num_experts_per_tok moe_intermediate_size moe_latent_size "
     "n_group topk_group "
     "moe_shared_expert_intermediate_size=shared_expert_intermediate_size"},
    {"phi3", "sliding_window"},
    {"phi", "hidden_act"},
    {"phimoe",
     "attention_bias lm_head_bias sliding_window num_local_experts=num_experts num_experts_per_tok "
     "intermediate_size=moe_intermediate_size"},
    {"olmo2", "attention_bias"},
    {"olmo3", "attention_bias sliding_window layer_types"},
    {"olmoe",
     "attention_bias num_experts num_experts_per_tok intermediate_size=moe_intermediate_size"},
    {"glm", "head_dim attention_bias"},
    {"glm4", "head_dim attention_bias"},
    {"glm4_moe",
     "head_dim attention_bias use_qk_norm n_routed_experts=num_experts num_experts_per_tok "
     "moe_intermediate_size "
     "n_shared_experts n_group topk_group first_k_dense_replace"},
    {"minimax_m2",
     "head_dim num_local_experts=num_experts num_experts_per_tok "
     "intermediate_size=moe_intermediate_size"},
    {"smollm3", "attention_bias mlp_bias no_rope_layers"},
    {"cohere", "attention_bias use_qk_norm"},
    {"cohere2", "attention_bias sliding_window layer_types"},
    {"exaone4", "head_dim sliding_window layer_types"},
    {"stablelm", "hidden_act use_qkv_bias=attention_bias"},
    {"starcoder2",
     "hidden_act use_bias=mlp_bias sliding_window embedding_dropout=hidden_dropout "
     "residual_dropout=hidden_dropout"},
    {"nemotron", "head_dim hidden_act attention_bias mlp_bias"},
    {"arcee", "head_dim hidden_act attention_bias mlp_bias"},
    {"gpt2", "", kGpt2Keys},
    {"gpt_bigcode", "multi_query", kGpt2Keys},
    {"gpt_neox", "hidden_act",
     "num_hidden_layers hidden_size num_attention_heads intermediate_size max_position_embeddings"},
    {"bloom", "", "n_layer=num_hidden_layers hidden_size n_head=num_attention_heads"}};

/// Maps each config.json key to its value as JSON text. A key with an empty value is not written.
using ConfigValues = std::map<std::string, std::string>;

std::string json_boolean(bool value) { return value ? "true" : "false"; }
std::string number_or(std::int64_t number, const char* if_zero) {
  return number > 0 ? std::to_string(number) : if_zero;
}

const char* transformers_layer_type(const LayerRun& layer) {
  if (is_recurrent(layer.mixer)) return "linear_attention";
  if (layer.window > 0) return "sliding_attention";
  return layer.chunk > 0 ? "chunked_attention" : "full_attention";
}

const char* nemotron_block_type(const LayerRun& layer) {
  if (layer.mlp) return layer.experts ? "moe" : "mlp";
  return transformers_layer_type(layer);
}

void add_layer_values(ConfigValues& values, const Scenario& scenario) {
  std::vector<std::string> types, blocks, mlps, rotary, dense;
  std::int64_t window = 0, chunk = 0;
  for (const LayerRun& layer : listed_layers_of(scenario.model)) {
    // The dense layers between the MoE layers of a period are not listed.
    const Experts& experts = scenario.model.experts;
    if (!layer.experts && (experts.every == 1 || std::ssize(types) < experts.dense_layers))
      dense.push_back(std::to_string(types.size()));
    types.emplace_back(transformers_layer_type(layer));
    blocks.emplace_back(nemotron_block_type(layer));
    mlps.emplace_back(layer.experts ? "sparse" : "dense");
    rotary.emplace_back(layer.rotary ? "1" : "0");
    window = std::max(window, layer.window);
    chunk = std::max(chunk, layer.chunk);
  }
  // Make the maximum context length exceed the sliding window. Otherwise the exported config would
  // be read as having no sliding window.
  const std::int64_t positions = std::max(scenario.training.seq_len, 2 * window);
  values.insert({{"layer_types", json_list(types, true)},
                 {"layers_block_type", json_list(blocks, true)},
                 {"mlp_layer_types", json_list(mlps, true)},
                 {"mlp_only_layers", json_list(dense)},
                 {"first_k_dense_replace", std::to_string(dense.size())},
                 {"no_rope_layers", json_list(rotary)},
                 {"use_sliding_window", json_boolean(window > 0)},
                 {"sliding_window", number_or(window, "null")},
                 {"attention_chunk_size", number_or(chunk, "null")},
                 {"max_position_embeddings",
                  std::to_string(scenario.model.max_positions > 0 ? scenario.model.max_positions
                                                                  : positions)}});
}

void add_sizes(ConfigValues& values, const Model& model) {
  const Experts& experts = model.experts;
  const LatentAttention& latent = model.latent_attention;
  const DeltaRule& rule = model.delta_rule;
  const std::pair<const char*, std::int64_t> sizes[] = {
      {"num_hidden_layers", model.num_layers},
      {"hidden_size", model.hidden_size},
      {"num_attention_heads", model.num_heads},
      {"num_key_value_heads", model.num_kv_heads},
      {"head_dim", model.head_dim},
      {"intermediate_size", model.ffn_hidden_size},
      {"num_experts", experts.count},
      {"num_experts_per_tok", experts.per_token},
      {"moe_intermediate_size", experts.ffn_hidden_size},
      {"shared_expert_intermediate_size", experts.shared_ffn_hidden_size},
      {"moe_latent_size", experts.latent_size},
      {"interleave_moe_layer_step", experts.every},
      {"n_group", experts.groups},
      {"topk_group", experts.groups_per_token},
      {"kv_lora_rank", latent.key_value_rank},
      {"qk_nope_head_dim", latent.head_dim},
      {"qk_rope_head_dim", latent.rotary_head_dim},
      {"v_head_dim", latent.value_head_dim},
      {"linear_num_key_heads", rule.key_heads},
      {"linear_num_value_heads", rule.value_heads},
      {"linear_key_head_dim", rule.key_head_dim},
      {"linear_value_head_dim", rule.value_head_dim},
      {"linear_conv_kernel_dim", rule.conv_window},
      {"mamba_num_heads", model.mamba.heads},
      {"mamba_head_dim", model.mamba.head_dim},
      {"n_groups", model.mamba.groups},
      {"ssm_state_size", model.mamba.state_dim},
      {"conv_kernel", model.mamba.conv_window},
      {"index_n_heads", model.indexer.heads},
      {"index_head_dim", model.indexer.head_dim},
      {"index_topk", model.indexer.top_k}};
  for (const auto& [key, size] : sizes) values[key] = number_or(size, "");
  values["q_lora_rank"] = number_or(latent.query_rank, "null");
  values["n_shared_experts"] = std::to_string(experts.shared_ffn_hidden_size /
                                              std::max<std::int64_t>(experts.ffn_hidden_size, 1));
}

ConfigValues config_values(const Scenario& scenario) {
  const Model& model = scenario.model;
  // The values of hidden_act, indexed by Activation.
  constexpr const char* kActivations[] = {"\"gelu_pytorch_tanh\"", "\"relu\"", "\"silu\"",
                                          "\"relu2\""};
  ConfigValues values = {{"hidden_act", kActivations[static_cast<std::size_t>(model.activation)]},
                         {"attention_bias", json_boolean(model.qkv_bias)},
                         {"mlp_bias", json_boolean(model.linear_bias)},
                         {"lm_head_bias", json_boolean(model.logits_bias)},
                         {"use_qk_norm", json_boolean(model.qk_norm != QkNorm::kNone)},
                         {"multi_query", json_boolean(model.num_kv_heads == 1)},
                         {"final_logit_softcapping", model.logit_softcapping ? "30.0" : "null"},
                         {"dropout", scenario.traits.attention_dropout ? "0.1" : "0.0"},
                         {"hidden_dropout", has_hidden_dropout(model) ? "0.1" : "0.0"}};
  add_sizes(values, model);
  add_layer_values(values, scenario);
  return values;
}

std::string config_text(const ConfigClass& type, const ConfigValues& values, const Model& model) {
  // Set pad_token_id to null, because the class's default ID may be outside this model's
  // vocabulary.
  ConfigValues members = {{"vocab_size", std::to_string(model.vocab_size)},
                          {"tie_word_embeddings", json_boolean(model.tied_embeddings)},
                          {"pad_token_id", "null"}};
  for (const std::string_view keys : {type.common_keys, type.keys})
    for (const std::string& word : split_at(keys, " ")) {
      const std::vector<std::string> names = split_at(word, "=");
      members[names.front()] = values.at(names.back());
    }
  std::string text = "{\n  \"model_type\": \"" + std::string(type.model_type) + "\"";
  for (const auto& [key, value] : members)
    if (!value.empty()) text.append(",\n  \"").append(key).append("\": ").append(value);
  return text + "\n}\n";
}

/// Returns whether the prediction has adapters on the modules that Model::modules lists.
bool adapts_listed_modules(const Scenario& scenario) {
  return scenario.training.adapters && !scenario.model.modules.empty() &&
         scenario.training.adapters->naming.rule != ModuleNaming::Rule::kAny;
}

/// Returns whether PEFT finds the scenario's LoRA targets in the model of `config`.
bool has_adapted_modules(const JsonValue& config, const Scenario& scenario) {
  if (!scenario.training.adapters) return true;
  Problems checked_before;
  const Model model = read_model(config, checked_before);
  return std::ranges::all_of(scenario.training.adapters->targets, [&](const std::string& target) {
    if (target == "all_linear")
      return !adapts_listed_modules(scenario) ||
             std::ranges::is_permutation(model.modules, scenario.model.modules);
    if (is_listed(target, kFusedModules) || std::ranges::count(scenario.model.modules, target) > 0)
      return std::ranges::count(model.modules, target) > 0;
    return model.modules.empty() || has_adapter_target(model, target, ModuleNaming::Rule::kExact);
  });
}

/// Returns the classes in the order in which to try them. Adapters depend on which matrices are
/// fused, so the classes with the model's own modules then come first.
std::vector<ConfigClass> classes_to_try(const Scenario& scenario) {
  std::vector<ConfigClass> classes(std::begin(kConfigClasses), std::end(kConfigClasses));
  if (adapts_listed_modules(scenario))
    std::stable_partition(classes.begin(), classes.end(), [&](const ConfigClass& type) {
      return split_at(modules_of_family(type.model_type), " ") == scenario.model.modules;
    });
  return classes;
}

bool describes_model(const JsonValue& config, const Scenario& scenario, bool may_describe) {
  Problems problems;
  const Model model = read_model(config, problems, may_describe);
  return problems.all().empty() && first_model_difference(scenario, model).empty();
}

}  // namespace

std::string transformers_config(const Scenario& scenario, const std::string& own_config) {
  if (scenario.model.num_labels > 0)
    throw Error(ErrorKind::kUnsupported,
                scenario.file +
                    ": model.num_labels: the exported script trains a language model, "
                    "not a classifier or an embedding model");
  if (!own_config.empty()) {
    const auto document = parse_json(own_config, "config.json");
    const JsonValue own = document.root();
    // Reuse the user's config only if it is text-only and needs no remote code, which the describer
    // can tell. AutoModelForCausalLM cannot build every multimodal config.
    const auto type = own.member("model_type").transform(json_or_text);
    const auto is_built_in = [&] {
      return !own.member("auto_map") ||
             (!family_named(*type) && !describe_config(own).member("error"));
    };
    if (type && text_part(own).path() == own.path() && !own.member("vision_config") &&
        describes_model(own, scenario, true) && is_built_in()) {
      JsonWriter json;
      copy_json(json, own);
      return json.text();
    }
  }
  const ConfigValues values = config_values(scenario);
  Problem problem{.file = scenario.file,
                  .path = "model",
                  .message =
                      ": stepcast knows no model_type of Transformers with these layers; give the "
                      "model as a text-only config.json without auto_map, or name its weights with "
                      "--checkpoint",
                  .unsupported = true};
  for (const ConfigClass& type : classes_to_try(scenario)) {
    std::string text = config_text(type, values, scenario.model);
    const JsonValue config = parse_json(text, "config.json").root();
    if (!describes_model(config, scenario, false)) continue;
    if (has_adapted_modules(config, scenario)) return text;
    problem.path = "training.adapters";
    problem.message =
        ": the model_type \"" + std::string(type.model_type) +
        "\" of Transformers has other modules than these targets; " +
        (adapts_listed_modules(scenario) ? "name the model's weights with --checkpoint"
                                         : "use \"all_linear\"");
  }
  throw Error(ErrorKind::kUnsupported, {std::move(problem)});
}

}  // namespace stepcast
