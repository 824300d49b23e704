#include "sim/model/huggingface/huggingface.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <string>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/model/huggingface/describer.h"
#include "sim/model/huggingface/hybrids.h"
#include "sim/model/huggingface/layers.h"
#include "sim/model/huggingface/quantization.h"
#include "sim/model/huggingface/vision.h"
#include "sim/model/model_fields.h"
#include "sim/model/operators.h"

namespace stepcast {
namespace {

/// Llama's default sizes, which are needed because a nested text_config omits every size that
/// equals its default.
constexpr std::string_view kLlamaSizes = " layers=32 hidden=4096 heads=32 ffn=11008 vocab=32000";
constexpr std::int64_t kMaxConfigLayers = 100'000;

/// config.json settings that can be ignored without a warning. For the model families that have
/// these settings, families.cpp already specifies the same behavior.
constexpr std::string_view kSettingsOfRows =
    "add_cross_attention=false rmsnorm=true post_layer_norm=true multi_query_attention=true "
    "apply_residual_connection_post_layernorm=false use_routing_bias=true "
    "use_double_wide_mlp=false "
    "use_bidirectional_attention=\"vision\" enable_moe_block=false mlp_only_layers=[] "
    "attn_type_list use_parallel_residual=false mamba_d_head "
    "use_bidirectional_attention=false vocab_size_per_layer_input use_gated_activation=true "
    "use_parallel_embedding=false layer_norm_elementwise_affine=true use_parallel_block=true "
    "position_embedding_type=\"rope*\" position_embedding_type=\"absolute\" mlp_type=\"default\" "
    "norm_type=\"layer_norm\" qk_norm_type=\"per_layer\" use_qk_norm=false *_bias=false";

/// Multimodal families whose top-level tie_word_embeddings overrides that of their text model.
constexpr std::string_view kTiedByTopLevel =
    "qwen3_vl* qwen3_5* gemma3 gemma4 paligemma mistral3 kimi_k25 llava_next glm46v internvl "
    "idefics3 smolvlm";

/// Returns the last part of the config's `_name_or_path`, or "" if there is none.
std::string name_of_checkpoint(const JsonValue& config) {
  const auto path = config.member("_name_or_path");
  return path ? std::filesystem::path(path->as_string().value_or("")).filename() : "";
}

bool has_class(HuggingFaceConfig& config, std::string_view patterns) {
  return std::ranges::any_of(config.list("architectures"), [&](const JsonValue& name) {
    return is_listed(name.as_string().value_or(""), patterns);
  });
}

void read_sizes(HuggingFaceConfig& config, const std::string& type, Model& model) {
  model.num_layers = config.size("layers");
  if (model.num_layers > kMaxConfigLayers) {
    config.reject("layers", "= " + std::to_string(model.num_layers) + " must be at most 100,000");
    model.num_layers = 1;
  }
  model.hidden_size = config.size("hidden");
  read_head_counts(config, model);
  if (type == "gpt_bigcode")
    model.num_kv_heads = config.flag("multi_query", true) ? 1 : model.num_heads;
  model.head_dim = config.size("head_dim", model.hidden_size / model.num_heads);
  model.vocab_size = config.size("vocab");
  model.ffn_hidden_size = config.size("ffn", 4 * model.hidden_size);
}

void read_activation(HuggingFaceConfig& config, const Family& family, Model& model) {
  model.gated_mlp = !family.has(Family::kUngatedMlp);
  const char* const usual = family.has(Family::kGelu) ? "gelu" : model.gated_mlp ? "silu" : "relu2";
  const std::string name = config.text("activation", usual);
  if (is_one_of(name, {"silu", "swish"}) && model.gated_mlp)
    model.activation = Activation::kSwiglu;
  else if (name == "relu")
    model.activation = Activation::kRelu;
  else if (name == "relu2" && !model.gated_mlp)
    model.activation = Activation::kSquaredRelu;
  else if (name.starts_with("gelu") || name == "xielu")
    model.activation = Activation::kGelu;
  else
    config.reject_as_unsupported(
        "activation",
        "= \"" + name + "\" is not modeled; known: silu in a gated MLP, gelu, relu, relu2");
  if (name == "gelu_new") model.activation_tensors = 3;
  if (name == "xielu")
    model.warnings.push_back(
        {.path = config.key("activation"),
         .message = "= \"xielu\" is simulated as GELU, without its two parameters per layer",
         .code = "approximated_activation"});
}

void read_norms(HuggingFaceConfig& config, const Family& family, Model& model) {
  model.norm = family.has(Family::kLayerNorm) ? Norm::kLayerNorm : Norm::kRmsNorm;
  model.norm_bias = family.has(Family::kLayerNorm) && !family.has(Family::kNoNormBias);
  model.post_norms = family.has(Family::kPostNorms);
  model.fp32_norm = family.has(Family::kFp32Norm);
  model.parallel_block = family.has(Family::kParallelBlock);
  const bool per_head = family.has(Family::kNormsPerHead);
  if ((per_head || family.has(Family::kNormsOfAllHeads)) && config.flag("use_qk_norm", true))
    model.qk_norm = per_head ? QkNorm::kPerHead : QkNorm::kAllHeads;
  if (config.flag("qk_layernorm"))
    config.reject_as_unsupported("qk_layernorm", "= true is not modeled");
}

void read_biases(HuggingFaceConfig& config, const Family& family, Model& model) {
  const bool all = family.has(Family::kAllBiases);
  model.linear_bias = config.flag("mlp_bias", all);
  model.qkv_bias = config.flag("qkv_bias", all || family.has(Family::kQkvBias));
  const bool output_bias =
      config.flag("attention_out_bias", model.qkv_bias && !family.has(Family::kNoOutputBias));
  model.attention_output_bias = output_bias && !model.linear_bias;
  model.logits_bias = config.flag("lm_head_bias");
  if (model.linear_bias && !output_bias)
    model.warnings.push_back(
        {.path = config.key(all ? "qkv_bias" : "mlp_bias"),
         .message = std::string(all ? "= false still" : "= true also") +
                    " adds a bias to the attention output, which the checkpoint does not have",
         .code = "extra_attention_bias"});
}

void read_opt(HuggingFaceConfig& config, Model& model) {
  // OPT offsets position IDs by 2, so its embedding table has two extra rows.
  model.max_positions += 2;
  model.final_norm =
      config.flag("do_layer_norm_before", true) && !config.flag("_remove_final_layer_norm");
  if (config.size("word_embed_proj_dim", model.hidden_size) != model.hidden_size)
    config.reject_as_unsupported("word_embed_proj_dim",
                                 "differs from hidden_size: projected embeddings are not modeled");
}

/// Reads BERT's settings. The model's class name determines which output heads it has.
void read_bert(HuggingFaceConfig& config, Model& model) {
  model.causal = config.flag("is_decoder");
  model.final_norm = false;
  model.embedding_norm = true;
  model.token_types = config.size("type_vocab_size", 2);
  model.nsp_head = has_class(config, "*ForPreTraining");
  model.pooler = model.nsp_head || has_class(config, "BertModel *ForSequenceClassification");
  model.mlm_head = model.nsp_head || has_class(config, "*ForMaskedLM");
  if (has_class(config, "*LMHeadModel"))
    config.reject_as_unsupported("architectures", "names a decoder, whose head is not modeled");
}

bool drops_hidden_units(HuggingFaceConfig& config, const std::string& type) {
  for (const char* const key :
       {"resid_pdrop", "hidden_dropout", "hidden_dropout_prob", "residual_dropout", "dropout"})
    if (const auto rate = config.value(key)) return rate->as_number().value_or(0) > 0;
  return is_listed(type, "gpt2 gpt_bigcode opt biogpt xglm");
}

void read_family(HuggingFaceConfig& config, const Family& family, const std::string& type,
                 Model& model) {
  read_sizes(config, type, model);
  model.position_embedding = family.has(Family::kLearnedPositions) ? PositionEmbedding::kLearned
                             : family.has(Family::kAlibi)          ? PositionEmbedding::kAlibi
                                                                   : PositionEmbedding::kRotary;
  if (family.has(Family::kLearnedPositions)) model.max_positions = config.size("positions");
  model.tied_embeddings = config.flag("tie_word_embeddings", family.has(Family::kTied));
  model.embedding_norm = type == "bloom";
  model.attention_sinks = family.has(Family::kSinks);
  model.logit_softcapping =
      config.value("final_logit_softcapping") || config.by_default("final_logit_softcapping");
  read_activation(config, family, model);
  read_norms(config, family, model);
  read_biases(config, family, model);
  if (has_hidden_dropout(model)) model.allows_dropout = drops_hidden_units(config, type);
  // Ignore this key, because Llama 4's QK norms have no weights.
  if (type == "llama4_text") config.mark_read("use_qk_norm");
  if (type == "gpt_neox") model.parallel_residual = config.flag("use_parallel_residual", true);
  if (type == "ernie4_5_moe" && model.linear_bias) {
    // The routed experts have no biases, and Model::linear_bias applies to all MLPs or to none.
    model.linear_bias = false;
    model.attention_output_bias = model.logits_bias = true;
    model.warnings.push_back(
        {.path = config.key("mlp_bias"),
         .message = "= true is simulated without the biases of dense MLPs and shared experts",
         .code = "small_weights_omitted"});
  }
  if (type == "opt") read_opt(config, model);
  if (type == "bert") read_bert(config, model);
  read_huggingface_layers(config, family, type, model);
}

/// Reads the text model of a known family. Returns false if the describer must read it instead.
bool read_known_model(const JsonValue& whole, Fields& fields, const std::string& type,
                      const Problems& problems, Model& model) {
  const Family* const family = family_named(type);
  if (family == nullptr) return read_huggingface_hybrid(fields, type, model);
  // A nested text config may omit any size, so add Llama's sizes as a fallback. A top-level
  // config must give the layer count and hidden size ("layers= hidden=" disables their defaults),
  // and every required size for which its family has no default.
  const std::string defaults(family->defaults);
  HuggingFaceConfig config(fields, fields.value().path() != whole.path()
                                       ? defaults + std::string(kLlamaSizes)
                                       : "layers= hidden= " + defaults);
  read_family(config, *family, type, model);
  // The code that auto_map names may differ from that of Transformers.
  if (std::ranges::any_of(problems.all(), &Problem::unsupported) && !whole.member("auto_map"))
    return false;
  // Older multimodal configs have their encoders' keys in the same object as the text model's, so
  // do not warn about those keys.
  config.name_unread_keys(std::string(kSettingsOfRows) + " " + std::string(kTowerKeys), model);
  return true;
}

/// Returns the model that the describer finds for `whole`. `found` are the problems of this reader.
Model read_described_model(const JsonValue& whole, Fields& fields, const Problems& found,
                           Problems& problems) {
  const JsonValue answer = describe_config(whole);
  std::string error = answer.member("error").transform(json_or_text).value_or("");
  if (const auto file = answer.member("model")) {
    Problems of_file;
    Model model = read_model(*file, of_file);
    const auto traced = [&](const char* key) {
      return answer.member(key)->as_number().value_or(0);
    };
    if (!of_file.empty())
      error = "its layers do not combine in stepcast: " + of_file.all().front().path + " " +
              of_file.all().front().message;
    else if (std::abs(static_cast<double>(count_parameters(model).total) / traced("parameters") -
                      1) > 0.001 ||
             std::abs(forward_flops_per_sequence(model, std::llround(traced("tokens"))).value() /
                          traced("flops") -
                      1) > 0.03)
      error = "stepcast's blocks do not have the parameters and FLOPs of its trace";
    // No code of the checkpoint runs, so a key that Transformers ignores is only a warning.
    Problems ignored;
    Fields text(fields.value(), ignored);
    HuggingFaceConfig config(text, "");
    for (const JsonValue& key : answer.member("read_keys")->elements())
      config.mark_read(json_or_text(key));
    config.name_unread_keys(std::string(kSettingsOfRows) + " " + std::string(kTowerKeys), model);
    if (error.empty()) return model;
  }
  for (const Problem& problem : found.all())
    if (problem.unsupported) problems.add(problem);
  const JsonValue type = whole.member("model_type").value_or(whole);
  Problem problem = type.problem("= " + type.excerpt() +
                                 " needs the describer (tools/manual/models.md), but " + error);
  problem.unsupported = true;
  problems.add(problem);
  return {};
}

/// Gives a classifier or a reward model its labels in place of the vocabulary. A class without any
/// head is an embedding model, whose loss on pooled states is as small as that of one label.
void read_head(HuggingFaceConfig& config, Model& model) {
  const bool scores =
      has_class(config, "*Classification* *QuestionAnswering *RewardModel* *ForScore");
  if (!scores && (!has_class(config, "*") ||
                  has_class(config,
                            "*CausalLM* *Generation* *LMHead* *LMModel *Chat* *MaskedLM "
                            "*PreTraining *Text2Text")))
    return;
  // Transformers names its class without a head after the model_type. Any other class is unknown.
  const auto plain = [](std::string name) { return std::erase(name, '_'), lower_case(name); };
  const std::string bare = plain(config.text("model_type", "") + "model");
  if (!scores && std::ranges::none_of(config.list("architectures"), [&](const JsonValue& name) {
        return plain(json_or_text(name)) == bare;
      }))
    return model.warnings.push_back(
        {.path = "architectures",
         .message = "names an unknown class, which is simulated with logits over its vocabulary; "
                    "for an embedding model, name the class without a head of its model_type",
         .code = "model_key_not_modeled"});
  const auto names = config.value("id2label");
  const std::int64_t labels = names && names->is_object() ? std::ssize(names->keys()) : 2;
  model.num_labels = scores ? config.size("num_labels", std::max<std::int64_t>(labels, 1)) : 1;
  model.tied_embeddings = model.logits_bias = model.logit_softcapping = false;
  if (!scores)
    model.warnings.push_back({.path = "architectures",
                              .message = "names a model without an output matrix; to train it as "
                                         "a language model, remove this key",
                              .code = "no_output_matrix"});
}

/// Returns the model_type of the text model. If a multimodal config gives no separate type for its
/// text model, the type is derived from the top-level model_type.
std::string type_of_text(const JsonValue& whole, Fields& fields) {
  const auto outer = whole.member("model_type");
  const std::string wrapper = outer ? outer->as_string().value_or("") : "";
  const std::string implied(text_type_of_wrapper(wrapper));
  if (implied.empty()) return fields.text("model_type");
  const std::string own = fields.text("model_type", implied);
  return own == wrapper || own.empty() ? implied : own;
}

/// Warns about each unrecognized nested object in a multimodal config, because it may describe a
/// submodel that is not simulated. Skips the text model at `text_path`. Keys with other kinds of
/// value get no warning: they configure the encoders or repeat the text model's settings.
void name_further_models(Fields& outer, const std::string& text_path, Model& model) {
  HuggingFaceConfig config(outer, "");
  for (const std::string& key : config.unknown_keys())
    if (const JsonValue value = *outer.value().member(key);
        value.is_object() && value.path() != text_path && !is_listed(key, kTowerKeys))
      model.warnings.push_back(
          {.path = key,
           .message = "is left out; if it describes weights, parameters, memory and times do not "
                      "include them",
           .code = "model_key_not_modeled"});
}

/// Warns of each size at the top level of a multimodal config that its `text` model does not have,
/// as after `--set model.num_layers=1`.
void name_misplaced_sizes(const JsonValue& whole, const JsonValue& text, Model& model) {
  for (const std::string& key : whole.keys()) {
    const auto size = whole.member(key)->as_integer();
    if (!size || is_listed(key, "*_id *_index")) continue;
    const FieldRow<Model>* const row = find_field(model_fields(), key);
    const auto own = text.member(key);
    if (own ? own->as_integer() != size : row && row->get && row->get(model) != FieldValue(*size))
      model.warnings.push_back(
          {.path = key,
           .message = "= " + std::to_string(*size) +
                      " has no effect, since the sizes of the text model are in " + text.path(),
           .code = "unused_model_key"});
  }
}

}  // namespace

bool is_huggingface_config(const JsonValue& value) {
  return value.member("model_type") || value.member("architectures");
}

std::string name_from_config_file(const JsonValue& config) {
  if (!config.path().empty() || !name_of_checkpoint(config).empty()) return "";
  std::filesystem::path stem = std::filesystem::path(config.problem("").file).stem();
  if (stem.extension() == ".config") stem = stem.stem();
  return stem == "config" ? "" : stem.string();
}

JsonValue text_part(const JsonValue& value) {
  for (const char* const key : {"text_config", "llm_config", "language_config"})
    if (const auto text = value.member(key); text && text->is_object()) return *text;
  return value;
}

Model read_huggingface_model(const JsonValue& whole, Fields& fields, Problems& problems,
                             bool may_describe) {
  Model model;
  const bool is_nested = fields.value().path() != whole.path();
  Problems found;
  Fields own(fields.value(), found);
  const std::string type = type_of_text(whole, own);
  const bool is_known = (type.empty() && !whole.member("model_type")) ||
                        read_known_model(whole, own, type, found, model);
  if (is_known || !may_describe)
    for (const Problem& problem : found.all()) problems.add(problem);
  else
    model = read_described_model(whole, fields, found, problems);
  if (HuggingFaceConfig(fields, "").value("mtp_num_layers"))
    model.more_predictions = fields.integer("mtp_num_layers", {.min = 0, .max = 100});
  // A truncated model may end before its first MoE layer.
  if (model.experts.dense_layers + model.experts.every > model.num_layers) model.experts = {};
  if (model.experts.are_used()) check_experts(fields, model);
  Fields outer(whole, problems);
  HuggingFaceConfig top(outer, "");
  // Llama 4 contains a complete causal language model, which follows only its own flag.
  if (is_known && is_nested && top.value("tie_word_embeddings") &&
      top.text("model_type") != "llama4")
    model.tied_embeddings = outer.boolean("tie_word_embeddings") ||
                            (model.tied_embeddings && fields.has("tie_word_embeddings") &&
                             !is_listed(top.text("model_type"), kTiedByTopLevel));
  read_head(top, model);
  model.name = name_of_checkpoint(whole);
  if (model.name.empty()) model.name = name_from_config_file(whole);
  if (model.name.empty()) model.name = type;
  if (is_known) model.modules = split_at(modules_of_family(type), " ");
  if (is_nested) name_further_models(outer, fields.value().path(), model);
  if (is_nested) name_misplaced_sizes(whole, fields.value(), model);
  read_huggingface_towers(outer, problems, model);
  name_unquantized_modules(whole, model.warnings);
  return model;
}

}  // namespace stepcast
