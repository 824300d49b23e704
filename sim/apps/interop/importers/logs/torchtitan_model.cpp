#include "sim/apps/interop/importers/logs/torchtitan_model.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>
#include <vector>

#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/copy_json.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// The numeric values of torchtitan's model arguments. A value read from JSON is stored under both
/// "name" and "owner.name", where owner is the key of the enclosing object. If a key repeats, its
/// first value is kept. True is stored as 1, and a list as its length.
using TitanSizes = std::map<std::string, double>;

/// Maps each key of a Hugging Face config.json to torchtitan's names for it, separated by spaces.
constexpr std::pair<const char*, const char*> kTitanSizeNames[] = {
    {"hidden_size", "dim"},
    {"num_hidden_layers", "n_layers layers"},
    {"num_attention_heads", "n_heads"},
    {"vocab_size", "vocab_size"},
    {"head_dim", "head_dim"},
    {"kv_lora_rank", "kv_lora_rank"},
    {"qk_nope_head_dim", "qk_nope_head_dim"},
    {"qk_rope_head_dim", "qk_rope_head_dim"},
    {"v_head_dim", "v_head_dim"}};

void collect_titan_sizes(const JsonValue& value, const std::string& owner, TitanSizes& sizes) {
  for (const JsonValue& element : value.elements()) collect_titan_sizes(element, owner, sizes);
  if (!value.is_object()) return;
  // Read an object's own sizes first, so that they take precedence over nested ones with the same
  // names.
  for (const std::string& key : value.keys()) {
    const JsonValue member = *value.member(key);
    if (member.is_null()) continue;
    const double number =
        member.is_array() ? static_cast<double>(member.elements().size())
                          : member.as_number().value_or(member.as_boolean().value_or(true) ? 1 : 0);
    sizes.emplace(key, number);
    sizes.emplace(owner + "." + key, number);
  }
  for (const std::string& key : value.keys()) collect_titan_sizes(*value.member(key), key, sizes);
}

std::int64_t titan_size(const TitanSizes& sizes, std::string_view names,
                        std::int64_t otherwise = 0) {
  for (const std::string& name : split_at(names, " "))
    if (sizes.contains(name)) return std::llround(std::clamp(sizes.at(name), 0.0, 1e9));
  return otherwise;
}

/// Returns the MLP width, which Llama derives from `dim` if it is not given [torchtitan,
/// models/llama3/model/model.py].
std::int64_t titan_ffn_size(const TitanSizes& sizes) {
  if (const std::int64_t given =
          titan_size(sizes, "inter_dim feed_forward.hidden_dim w1.out_features hidden_dim"))
    return given;
  std::int64_t width = 8 * titan_size(sizes, "dim") / 3;
  if (sizes.contains("ffn_dim_multiplier"))
    width = static_cast<std::int64_t>(std::clamp(sizes.at("ffn_dim_multiplier"), 0.0, 1e3) *
                                      static_cast<double>(width));
  const std::int64_t multiple = std::max<std::int64_t>(titan_size(sizes, "multiple_of", 256), 1);
  return (width + multiple - 1) / multiple * multiple;
}

std::string titan_config_of(const TitanSizes& sizes) {
  const auto size = [&](std::string_view names, std::int64_t otherwise = 0) {
    return titan_size(sizes, names, otherwise);
  };
  if (size("dim") == 0 || size("n_layers layers") == 0 || size("n_heads") == 0 ||
      size("vocab_size") == 0)
    return "";
  const bool has_latents = size("kv_lora_rank") > 0;
  const bool has_experts = size("moe_inter_dim") > 0 && size("moe_enabled", 1) > 0;
  JsonWriter json;
  json.begin_object();
  json.member("model_type", has_latents                  ? "deepseek_v3"
                            : has_experts                ? "qwen3_moe"
                            : size("qk_norm q_norm") > 0 ? "qwen3"
                                                         : "llama");
  for (const auto& [key, names] : kTitanSizeNames)
    if (size(names) > 0) json.member(key, size(names));
  json.member("num_key_value_heads", size("n_kv_heads", size("n_heads")));
  json.member("intermediate_size", titan_ffn_size(sizes));
  json.member("tie_word_embeddings", size("enable_weight_tying") > 0);
  if (has_latents) json.member("q_lora_rank", size("q_lora_rank"));
  json.member("num_experts", has_experts ? size("num_experts n_routed_experts") : 0);
  if (has_experts) {
    json.member("num_experts_per_tok", size("top_k n_activated_experts"));
    json.member("moe_intermediate_size", size("moe_inter_dim"));
    json.member("n_shared_experts", size("num_shared_experts n_shared_experts"));
    json.member("first_k_dense_replace", size("n_dense_layers"));
    json.member("n_group", size("num_expert_groups n_expert_groups", 1));
    json.member("topk_group", size("num_limited_groups n_limited_groups", 1));
  }
  json.end_object();
  return json.text();
}

/// Converts torchtitan's model `arguments` to the text of a Hugging Face config.json, whose
/// model_type defaults to `name`. The settings of Kimi Delta Attention are moved into the nested
/// object "linear_attn_config", as in Kimi Linear's config.json.
std::string with_model_type(const JsonValue& arguments, const std::string& name) {
  constexpr std::string_view kNestedKeys = "kda_* full_attn_layers";
  JsonWriter json;
  json.begin_object();
  if (!arguments.member("model_type")) json.member("model_type", name);
  std::vector<std::string> nested;
  for (const std::string& key : arguments.keys()) {
    if (is_listed(key, kNestedKeys)) {
      nested.push_back(key);
      continue;
    }
    json.key(key);
    copy_json(json, *arguments.member(key));
  }
  if (!nested.empty() && !arguments.member("linear_attn_config")) {
    json.key("linear_attn_config");
    json.begin_object();
    for (const std::string& key : nested) {
      json.key(key.ends_with("_layers") ? key : key.substr(key.find('_') + 1));
      copy_json(json, *arguments.member(key));
    }
    json.end_object();
  }
  json.end_object();
  return json.text();
}

}  // namespace

std::optional<PrintedFlavor> titan_flavor_in(std::string_view line) {
  const std::string_view rest = text_after(line, "- Building ").value_or("");
  // The line has the form "Building NAME FLAVOR with ARGUMENTS". torchtitan 0.2.2 omits the space
  // before "with", and later versions omit "with ARGUMENTS" altogether, so require neither.
  const std::size_t with = std::min(rest.find("with "), rest.size());
  const std::vector<std::string> words =
      split_at(rest.substr(0, std::min<std::size_t>(with, 200)), " ");
  if (words.size() != 2 || is_listed(words[1], "mesh tokenizer") || !rest.ends_with(' '))
    return std::nullopt;
  return PrintedFlavor{words[0], words[1], rest.substr(std::min(with + 5, rest.size()))};
}

std::string titan_config_of_repr(std::string_view arguments) {
  if (!arguments.ends_with(") ")) return "";
  TitanSizes sizes;
  for (const std::string& word : split_at(arguments, "(), ")) {
    const std::size_t equals = std::min(word.find('='), word.size());
    const std::string value = word.substr(std::min(equals + 1, word.size()));
    const std::optional<double> number = value == "True"    ? 1
                                         : value == "False" ? 0
                                                            : number_of<double>(value);
    if (number && std::isfinite(*number)) sizes.emplace(word.substr(0, equals), *number);
  }
  return titan_config_of(sizes);
}

std::string titan_config_of_json(const JsonValue& arguments, const std::string& name) {
  if (arguments.member("num_hidden_layers")) return with_model_type(arguments, name);
  TitanSizes sizes;
  collect_titan_sizes(arguments, "", sizes);
  return titan_config_of(sizes);
}

}  // namespace stepcast
