#include "sim/model/huggingface_layers.h"

#include <algorithm>

#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr IntegerRange kSize = {.min = 1, .max = 1'000'000'000};

/// A number that may be 0.
std::int64_t count(Fields& fields, std::string_view name, std::int64_t otherwise) {
  if (first_present(fields, {name}).empty()) return otherwise;
  return fields.integer(name, {.min = 0, .max = kSize.max});
}

/// DeepSeek-V2 Lite and others leave q_lora_rank null: queries are made from the hidden state.
void read_latent_attention(Fields& fields, Model& model) {
  model.latent_attention = {.query_rank = size_named(fields, {"q_lora_rank"}, 0),
                            .key_value_rank = size_named(fields, {"kv_lora_rank"}),
                            .head_dim = size_named(fields, {"qk_nope_head_dim"}),
                            .rotary_head_dim = size_named(fields, {"qk_rope_head_dim"}),
                            .value_head_dim = size_named(fields, {"v_head_dim"})};
  model.num_kv_heads = model.num_heads;
  model.head_dim = model.latent_attention.head_dim + model.latent_attention.rotary_head_dim;
}

/// Which layers have them. Files may list exceptions, which no field here says.
void read_layers_with_experts(Fields& fields, Experts& experts) {
  experts.dense_layers = count(fields, "first_k_dense_replace", 0);
  experts.every = size_named(fields, {"interleave_moe_layer_step", "decoder_sparse_step"}, 1);
  if (size_named(fields, {"moe_layer_freq"}, 1) != 1)
    fields.reject_as_unsupported("moe_layer_freq", "of more than 1 is not modeled");
  const auto exceptions = fields.value().member("mlp_only_layers");
  if (exceptions && !exceptions->elements().empty())
    fields.reject_as_unsupported(
        "mlp_only_layers", "= " + exceptions->excerpt() +
                               ": single layers without experts are not modeled; leave it empty");
}

void read_huggingface_experts(Fields& fields, const std::string& type, Model& model) {
  Experts& experts = model.experts;
  const std::int64_t number =
      size_named(fields, {"num_local_experts", "num_experts", "n_routed_experts"}, 0);
  if (number < 2) return;
  if (!type.ends_with("moe") && !is_one_of(type, {"mixtral", "gpt_oss", "deepseek_v2",
                                                  "deepseek_v3", "kimi_k2", "llama4_text"}))
    return fields.reject_as_unsupported("model_type",
                                        "= \"" + type +
                                            "\" has no experts, but the file gives it some; write "
                                            "its sizes as tools/manual/models.md describes");
  experts.count = number;
  experts.per_token = size_named(fields, {"num_experts_per_tok", "experts_per_token"});
  experts.ffn_hidden_size = size_named(fields, {"moe_intermediate_size"}, model.ffn_hidden_size);
  experts.shared_ffn_hidden_size =
      size_named(fields, {"shared_expert_intermediate_size"},
                 count(fields, "n_shared_experts", 0) * experts.ffn_hidden_size);
  experts.shared_gate = type == "qwen2_moe";
  read_layers_with_experts(fields, experts);
  experts.balance_bias = is_one_of(type, {"deepseek_v3", "kimi_k2"});
  const bool sigmoid = experts.balance_bias || type == "llama4_text";
  experts.score = sigmoid ? Experts::Score::kSigmoid : Experts::Score::kSoftmax;
  experts.groups = size_named(fields, {"n_group"}, 1);
  experts.groups_per_token = size_named(fields, {"topk_group"}, experts.groups);
  if (type != "llama4_text") return;
  // The other layers have an MLP of another width, and all experts a shared one beside them.
  experts.shared_ffn_hidden_size = experts.ffn_hidden_size;
  model.ffn_hidden_size = size_named(fields, {"intermediate_size_mlp"}, model.ffn_hidden_size);
}

/// The last of so many layers in a row sees all tokens before it; 0: all layers do.
std::int64_t layers_to_a_full_one(Fields& fields, const std::string& type) {
  if (is_one_of(type, {"gpt_oss", "gemma2"})) return 2;
  if (type == "olmo3") return 4;
  if (type == "gemma3_text") return size_named(fields, {"sliding_window_pattern"}, 6);
  if (type == "llama4_text") return size_named(fields, {"no_rope_layer_interval"}, 4);
  return 0;
}

/// Newer files list the kind of every layer as well.
void check_layer_types(Fields& fields, std::int64_t period) {
  const auto types = fields.value().member("layer_types");
  if (!types) return;
  std::int64_t layer = 0;
  for (const JsonValue& type : types->elements())
    if ((type.as_string() == "full_attention") != (++layer % period == 0))
      return fields.reject_as_unsupported(
          "layer_types", "is supported only with full attention in one layer out of every " +
                             std::to_string(period) +
                             ", the pattern of this model_type; write its layers as "
                             "tools/manual/models.md describes");
}

void read_layers_that_see_less(Fields& fields, const std::string& type, Model& model) {
  const std::int64_t period = layers_to_a_full_one(fields, type);
  if (period < 2) return;
  check_layer_types(fields, period);
  LayerRun full{.num_heads = model.num_heads,
                .num_kv_heads = model.num_kv_heads,
                .ffn_hidden_size = model.ffn_hidden_size};
  LayerRun others = full;
  others.count = period - 1;
  if (type == "llama4_text") {
    others.chunk = size_named(fields, {"attention_chunk_size"}, 0);
    full.rotary = false;
  } else {
    others.window = size_named(fields, {"sliding_window"}, 0);
  }
  model.layer_runs = {others, full};
}

}  // namespace

std::string_view first_present(const Fields& fields,
                               std::initializer_list<std::string_view> names) {
  const auto found = std::ranges::find_if(names, [&](std::string_view name) {
    const auto value = fields.value().member(name);
    return value && !value->is_null();
  });
  return found == names.end() ? std::string_view() : *found;
}

std::int64_t size_named(Fields& fields, std::initializer_list<std::string_view> names) {
  const std::string_view name = first_present(fields, names);
  return fields.integer(name.empty() ? *names.begin() : name, kSize);
}
std::int64_t size_named(Fields& fields, std::initializer_list<std::string_view> names,
                        std::int64_t otherwise) {
  const std::string_view name = first_present(fields, names);
  return name.empty() ? otherwise : fields.integer(name, kSize);
}

void read_huggingface_layers(Fields& fields, const std::string& type, Model& model) {
  if (is_one_of(type, {"deepseek_v2", "deepseek_v3", "kimi_k2"}))
    read_latent_attention(fields, model);
  read_huggingface_experts(fields, type, model);
  read_layers_that_see_less(fields, type, model);
  model.attention_sinks = type == "gpt_oss";
}

}  // namespace stepcast
