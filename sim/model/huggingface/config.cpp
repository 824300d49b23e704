#include "sim/model/huggingface/config.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr IntegerRange kSize = {.min = 1, .max = 1'000'000'000};

/// Maps the short name of each setting to the config.json keys that model families use for it.
constexpr std::pair<std::string_view, std::string_view> kSpellings[] = {
    {"layers", "num_hidden_layers n_layer num_layers depth vt_num_hidden_layers"},
    {"hidden", "hidden_size n_embd n_embed vt_hidden_size"},
    {"heads", "num_attention_heads n_head num_heads vt_num_attention_heads"},
    {"kv_heads", "num_key_value_heads multi_query_group_num"},
    {"head_dim", "head_dim kv_channels"},
    {"ffn", "intermediate_size ffn_dim n_inner ffn_hidden_size vt_intermediate_size"},
    {"vocab", "vocab_size padded_vocab_size"},
    {"positions", "max_position_embeddings n_positions"},
    {"activation", "hidden_act hidden_activation activation_function"},
    {"qkv_bias", "attention_bias qkv_bias use_qkv_bias add_qkv_bias use_bias enable_bias bias"},
    {"mlp_bias", "mlp_bias use_bias enable_bias add_bias_linear"},
    {"experts",
     "num_local_experts num_experts n_routed_experts num_routed_experts moe_num_experts"},
    {"top_k",
     "num_experts_per_tok num_experts_per_token experts_per_token moe_k moe_topk top_k_experts"},
    {"n_group", "n_group num_expert_group"},
    {"expert_ffn", "moe_intermediate_size expert_intermediate_size"},
    {"expert_latent", "routed_expert_hidden_size moe_latent_size"},
    {"shared_experts",
     "n_shared_experts num_shared_experts moe_num_shared_experts num_shared_expert"},
    {"shared_ffn", "shared_expert_intermediate_size shared_intermediate_size"},
    {"dense_layers", "first_k_dense_replace moe_layer_start_index"},
    {"moe_every", "interleave_moe_layer_step decoder_sparse_step moe_layer_interval"},
    {"sliding_window_pattern", "sliding_window_pattern _sliding_window_pattern"},
    {"pos_emb_height", "pos_emb_height init_pos_emb_height"},
    {"pos_emb_width", "pos_emb_width init_pos_emb_width"},
    {"channels", "num_channels in_channels in_chans"}};

/// The config.json keys that are ignored without a warning, because they change no weight shape and
/// no GEMM. They configure tokenizers, generation, initialization, RoPE, losses and scale factors.
constexpr std::string_view kInertKeys =
    "model_type architectures auto_map transformers_version torch_dtype dtype use_cache "
    "quantization_config pretraining_tp tokenizer_class id2label label2id problem_type "
    "return_dict output_attentions output_hidden_states output_router_logits torchscript "
    "chunk_size_feed_forward attn_implementation do_sample temperature top_k top_p max_length "
    "is_decoder tie_encoder_decoder use_bfloat16 tf_legacy_loss pruned_heads *_penalty "
    "min_length *_ngram_size num_beam* num_return_sequences early_stopping output_scores "
    "remove_invalid_values return_dict_in_generate typical_p model_max_length seq_length "
    "initializer_range max_position_embeddings original_max_position_embeddings "
    "partial_rotary_factor rotary_dim rotary_pct max_window_layers router_aux_loss_coef "
    "router_jitter_noise aux_loss_alpha seq_aux norm_topk_prob topk_method "
    "routed_scaling_factor ep_size logits_scaling logit_scale "
    "qk_head_dim unsloth_* cache_implementation _* rope_* *_token_id *_token_index *_dropout "
    "*_pdrop attention_multiplier embedding_multiplier residual_multiplier *_eps *_epsilon "
    "*_dropout_prob dropout *_rope_theta *_token_ids *suppress_tokens task_specific_params "
    "gradient_checkpointing use_flash_attn max_sequence_length initial_context_length "
    "moe_renormalize use_grouped_topk swiglu_limit *_dtype ignore_index comment "
    "pad_vocab_size_multiple embd_layer";

/// Keys that are ignored without a warning for the model families in families.cpp, where they do
/// not affect the model's size. For any other family they count as unknown keys, because its code
/// may use them differently.
constexpr std::string_view kKeysOfKnownFamilies =
    "is_encoder_decoder sliding_window use_sliding_window *_scale *_scaling_factor scale_* "
    "*_softcapping query_pre_attn_scalar attn_temperature_tuning *_in_fp32 clip_qkv "
    "dim_model_base mup_denominator use_mrope rotary_* no_rope_layers *_init* init_* *_loss_coef "
    "*_rope_interleave original_rope apply_query_key_layer_scaling bias_dropout_fusion "
    "fp32_residual_connection summary_* n_ctx layerdrop reorder_and_upcast_attn inference_runner "
    "pad_key_length pre_allocate_kv_cache validate_runner_input slow_but_exact num_logits_to_keep "
    "rescale_prenorm_residual time_step_* use_mamba_kernels *chunk_size moe_shared_expert_overlap "
    "hc_sinkhorn_iters activation_situ_* gate_lower_bound mtp_* index_share_for_mtp_iteration "
    "*_initializer_range input_jitter_noise  enable_moe_fp32_combine use_mtp moe_norm_min "
    "order_of_interleaved_layers "
    "sliding_windows use_embedding_sharing sliding_window_size is_llama_config pad_id im_*_id "
    "text_*_id attention_head_dim org_vocab_size cla_share_factor num_media_embeds vit_* anyres_* "
    "moe_capacity";

/// Keys that give the number of multi-token prediction modules. Transformers does not build these
/// modules even if the checkpoint contains them, so only stepcast's own mtp_num_layers adds them.
constexpr std::string_view kMtpKeys =
    "num_nextn_predict_layers mtp_num_hidden_layers num_mtp_modules mtp_num_layers";

/// Returns whether the name and the value of an unknown key suggest a size or a count of weights.
bool may_give_size(const std::string& key, const JsonValue& value) {
  constexpr std::string_view kSizeNames =
      "*expert* *moe* *layer* *block* *hidden* *intermediate* *ffn* *mlp* *head* *vocab* *emb* "
      "*dim* *rank* *width* *depth* *size* *count* *num* n_* d_* *mult* *expan* *ratio*";
  constexpr std::string_view kOthers = "*_id *_ids *_index *window* *_len* *position* *block_size";
  const auto is_large = [](const JsonValue& one) { return one.as_number().value_or(0) > 1; };
  return is_listed(key, kSizeNames) && !is_listed(key, kOthers) &&
         (is_large(value) || std::ranges::any_of(value.elements(), is_large) ||
          (value.is_object() && !value.keys().empty()));
}

std::vector<std::string> spellings_of(std::string_view name) {
  for (const auto& [short_name, keys] : kSpellings)
    if (short_name == name) return split_at(keys, " ");
  return split_at(name, " ");
}

}  // namespace

HuggingFaceConfig::HuggingFaceConfig(Fields& fields, std::string_view defaults)
    : fields_(fields), defaults_(split_at(defaults, " ")) {}

void HuggingFaceConfig::set_defaults(std::string_view defaults) {
  defaults_ = split_at(defaults, " ");
}

std::string HuggingFaceConfig::key(std::string_view name) {
  const std::vector<std::string> keys = spellings_of(name);
  const JsonValue& object = fields_.value();
  std::string first;
  for (const std::string& spelling : keys) {
    const auto given = object.member(spelling);
    if (!given || given->is_null()) continue;
    if (first.empty()) first = spelling;
    const JsonValue used = *object.member(first);
    if (given->as_integer() == used.as_integer() && given->as_boolean() == used.as_boolean())
      mark_read(spelling);
  }
  if (!first.empty()) return first;
  for (const std::string& spelling : keys)
    if (fields_.has(spelling)) return spelling;
  return keys.front();
}

std::optional<JsonValue> HuggingFaceConfig::value(std::string_view name) {
  const auto found = fields_.value().member(key(name));
  return found && !found->is_null() ? found : std::nullopt;
}

std::optional<std::int64_t> HuggingFaceConfig::by_default(std::string_view name) {
  if (fields_.value().member(key(name))) return {};
  const std::string start = std::string(name) + "=";
  for (const std::string_view word : defaults_)
    if (word.starts_with(start)) return number_of<std::int64_t>(word.substr(start.size()));
  return {};
}

std::optional<std::int64_t> HuggingFaceConfig::integer(std::string_view name, std::int64_t least) {
  if (!value(name)) return by_default(name);
  // Hunyuan gives a size as a list with one entry per layer. Accept it if all entries are equal.
  const std::vector<JsonValue> sizes = list(name);
  const std::int64_t first = sizes.empty() ? -1 : sizes.front().as_integer().value_or(-1);
  if (first < least || first > kSize.max)
    return fields_.integer(key(name), {.min = least, .max = kSize.max});
  if (std::ranges::any_of(sizes, [&](const JsonValue& one) { return one.as_integer() != first; }))
    reject_as_unsupported(name, "lists different values, which is not supported; give one number");
  return first;
}

std::int64_t HuggingFaceConfig::size(std::string_view name) {
  const auto found = integer(name, 1);
  return found ? *found : fields_.integer(key(name), kSize);
}
std::int64_t HuggingFaceConfig::size(std::string_view name, std::int64_t otherwise) {
  return integer(name, 1).value_or(otherwise);
}
std::int64_t HuggingFaceConfig::count(std::string_view name, std::int64_t otherwise) {
  return integer(name, 0).value_or(otherwise);
}

bool HuggingFaceConfig::flag(std::string_view name, bool otherwise) {
  return value(name) ? fields_.boolean(key(name))
                     : by_default(name).value_or(otherwise ? 1 : 0) != 0;
}

std::string HuggingFaceConfig::text(std::string_view name, const std::string& otherwise) {
  return value(name) ? fields_.text(key(name)) : otherwise;
}

std::vector<JsonValue> HuggingFaceConfig::list(std::string_view name) {
  const auto found = value(name);
  return found ? found->elements() : std::vector<JsonValue>();
}

void HuggingFaceConfig::reject(std::string_view name, const std::string& message) {
  fields_.reject(key(name), message);
}
void HuggingFaceConfig::reject_as_unsupported(std::string_view name, const std::string& message) {
  fields_.reject_as_unsupported(key(name), message);
}

void HuggingFaceConfig::mark_read(std::string_view key) { asked_.emplace(key); }

std::vector<std::string> HuggingFaceConfig::unknown_keys() const {
  std::vector<std::string> keys = fields_.value().keys();
  std::erase_if(keys, [&](const std::string& name) {
    return asked_.contains(name) || is_listed(name, kInertKeys) || is_listed(name, kMtpKeys) ||
           fields_.value().member(name)->is_null();
  });
  return keys;
}

void HuggingFaceConfig::name_unread_keys(std::string_view harmless, Model& model) const {
  std::vector<Problem>& warnings = model.warnings;
  const JsonValue& object = fields_.value();
  for (const std::string& key : split_at(kMtpKeys, " "))
    if (const auto count = object.member(key);
        count && count->as_integer().value_or(0) > 0 && !object.member("mtp_num_layers"))
      warnings.push_back({.path = count->path(),
                          .message = "= " + count->excerpt() +
                                     " is left out, since Transformers builds no multi-token "
                                     "prediction; to train it, set the model's mtp_num_layers",
                          .code = "unused_model_key"});
  constexpr std::int64_t kMaxNames = 20;
  std::string names;
  std::int64_t count = 0;
  // Transformers ignores the keys that a family lacks, but the code that auto_map names may read
  // any.
  const auto code = object.member("auto_map");
  const bool has_own_code = code && !code->is_null();
  for (const std::string& key : unknown_keys()) {
    const JsonValue value = *object.member(key);
    const std::string setting = key + "=" + value.excerpt();
    if (is_listed(key, kKeysOfKnownFamilies) || is_listed(key, harmless) ||
        is_listed(setting, harmless))
      continue;
    // An MoE family's own sizes are unread if its file turns the experts off.
    const bool adds_experts = !model.experts.are_used() && is_listed(key, "*expert* *moe*") &&
                              std::ranges::none_of(kSpellings, [&](const auto& row) {
                                return is_listed(key, row.second);
                              });
    if ((has_own_code || adds_experts) && may_give_size(key, value))
      fields_.reject_as_unsupported(
          key,
          fmt::format("= {} is unknown, and may change the model's size. Write the model as "
                      "tools/manual/models.md describes, or remove the key if it adds no weights",
                      value.excerpt()));
    if (++count > kMaxNames) continue;
    names += (names.empty() ? "" : ", ") + value.path() + " = " + value.excerpt();
  }
  if (count > kMaxNames) names += " and " + counted(count - kMaxNames, "other key");
  if (count > 0)
    warnings.push_back({.path = "config.json",
                        .message = "has keys that are not modeled: " + names +
                                   "; they may change the model's size, so compare the parameter "
                                   "count with the checkpoint's",
                        .code = "unknown_model_keys",
                        .fields = {{"keys", names}}});
}

}  // namespace stepcast
