#include "sim/model/model_fields.h"

#include <algorithm>
#include <string>

#include "sim/model/huggingface/huggingface.h"
#include "sim/model/layer_runs.h"

namespace stepcast {
namespace {

constexpr std::string_view kNormNames[] = {"layer_norm", "rms_norm"};
constexpr std::string_view kActivationNames[] = {"gelu", "relu", "swiglu", "squared_relu"};
constexpr std::string_view kMixerNames[] = {"attention", "gated_deltanet", "kda", "mamba2", "none"};
constexpr std::string_view kPositionNames[] = {"learned", "rotary", "alibi", "none"};
constexpr std::string_view kQkNormNames[] = {"none", "per_head", "all_heads"};
constexpr std::string_view kScoreNames[] = {"softmax", "sigmoid"};

// Upper limits for the integer fields. They far exceed any real model, but are small enough that a
// default computed from two fields cannot overflow.
constexpr double kMaxLayers = 1e5, kMaxHeads = 1e5, kMaxExperts = 1e5;
constexpr double kMaxWidth = 1e7, kMaxRows = 1e9;

constexpr FieldRow<LayerRun> kLayerRunFields[] = {
    field<&LayerRun::count>("count", "Consecutive layers of this kind")
        .range(1, kMaxLayers)
        .always_written(),
    field<&LayerRun::num_heads>("num_heads", "Query heads")
        .range(1, kMaxHeads)
        .by_default("the model's"),
    field<&LayerRun::num_kv_heads>("num_kv_heads", "Key and value heads")
        .range(1, kMaxHeads)
        .by_default("the model's"),
    field<&LayerRun::ffn_hidden_size>("ffn_hidden_size", "Inner width of the MLP")
        .range(1, kMaxWidth)
        .by_default("the model's"),
    field<&LayerRun::head_dim>("head_dim", "Elements per head; 0 is the model's")
        .range(0, kMaxWidth),
    field<&LayerRun::value_head_dim>("value_head_dim", "Elements of a value head; 0 is `head_dim`")
        .range(0, kMaxWidth),
    field<&LayerRun::keys_as_values>("keys_as_values",
                                     "The key projection gives the values, too (Gemma 4)"),
    field<&LayerRun::mixer>("mixer", "The block before the MLP, which mixes tokens")
        .one_of(choices_in<kMixerNames>),
    field<&LayerRun::attention>("attention", "`false` is the same as the mixer `none`")
        .always_written()
        .only_with("mixer attention",
                   [](const LayerRun& r) { return r.mixer == Mixer::kAttention; }),
    field<&LayerRun::mlp>("mlp", "The layer has an MLP").always_written(),
    field<&LayerRun::experts>("experts", "`false` keeps the MLP dense in an MoE model"),
    field<&LayerRun::window>(
        "sliding_window", "Tokens that a token attends to, including itself; 0 is all earlier ones")
        .range(0, kMaxRows),
    field<&LayerRun::chunk>("attention_chunk_size",
                            "Tokens attend only within chunks of this size; 0 turns that off")
        .range(0, kMaxRows),
    field<&LayerRun::rotary>("rotary", "The layer uses the model's rotary positions"),
    field<&LayerRun::compress_ratio>("compress_ratio",
                                     "With `o_groups`: attention also sees one compressed key for "
                                     "each group of this many tokens")
        .range(0, kMaxWidth),
    field<&LayerRun::indexer>("indexer",
                              "`false`: the layer has no indexer. It reuses the keys that an "
                              "earlier layer chose, or attends to all compressed keys"),
    custom_field<LayerRun>(
        "blocks", "The [generic blocks](#generic-blocks) that run first, by name",
        R"({"type": "array", "minItems": 1, "items": {"type": "string"}})",
        [](const JsonValue& list, Problems& problems, LayerRun& run) {
          run.blocks = read_model_modules(list, problems);
        },
        [](const LayerRun& run) { return json_list(run.blocks, true); })
        .by_default("none"),
};

/// Warns of the sizes of `run`, which was read from `value`, that none of its blocks has.
void name_unused_sizes(const JsonValue& value, const LayerRun& run, Model& model) {
  const Experts& experts = model.experts;
  const bool is_moe =
      experts.are_used() && run.experts && experts.dense_layers == 0 && experts.every == 1;
  const auto warn = [&](const std::string& message) {
    model.warnings.push_back(
        {.path = value.path(), .message = message, .code = "unused_model_key"});
  };
  if (is_moe && run.mlp && run.ffn_hidden_size != model.ffn_hidden_size)
    warn("is an MoE layer, so its ffn_hidden_size has no effect; experts have moe_ffn_hidden_size");
  if (is_recurrent(run.mixer) && (run.num_heads != model.num_heads || run.head_dim > 0 ||
                                  run.num_kv_heads != model.num_kv_heads || run.keys_as_values))
    warn("has no attention, so its heads have no effect; set the mixer's sizes in the model");
}

LayerRun read_run(const JsonValue& value, Model& model, Problems& problems) {
  Fields fields(value, problems);
  LayerRun run = plain_layer(model);
  read_fields(layer_run_fields(), fields, problems, run);
  if (model.latent_attention.is_used() && !fields.has("num_kv_heads"))
    run.num_kv_heads = run.num_heads;
  if (model.latent_attention.is_used() && run.num_kv_heads != run.num_heads)
    fields.reject("num_kv_heads",
                  "= " + std::to_string(run.num_kv_heads) +
                      " must be num_heads = " + std::to_string(run.num_heads) +
                      ": latent attention computes keys and values for every head; leave it out");
  else if (run.num_heads % run.num_kv_heads != 0)
    fields.reject(fields.has("num_kv_heads") ? "num_kv_heads" : "num_heads",
                  ": num_kv_heads = " + std::to_string(run.num_kv_heads) +
                      " must divide num_heads = " + std::to_string(run.num_heads));
  for (const std::string& name : run.blocks)
    if (model.block(name) == nullptr)
      fields.reject("blocks",
                    "has \"" + name + "\", which the model's \"blocks\" lack; add it there");
  if (run.value_head_dim > 0 && (run.keys_as_values || model.attention_output_gate ||
                                 model.latent_attention.is_used() || model.has_sparse_attention()))
    fields.reject("value_head_dim", "applies only to plain attention; remove it");
  if (run.used_mixer() == Mixer::kNone && !run.mlp && run.blocks.empty())
    fields.reject(
        "mlp", "= false makes the layer empty, since it has no attention either; remove the layer");
  if (run.window > 0 && !model.causal)
    fields.reject("sliding_window", "requires causal attention; set causal of the model to true");
  if ((run.head_dim > 0 || run.keys_as_values) && model.latent_attention.is_used())
    fields.reject(run.head_dim > 0 ? "head_dim" : "keys_as_values",
                  "does not apply to latent attention; remove it");
  if (run.head_dim % 2 != 0 && model.position_embedding == PositionEmbedding::kRotary)
    fields.reject("head_dim", "= " + std::to_string(run.head_dim) +
                                  " must be even: RoPE rotates pairs of elements");
  if (run.keys_as_values && model.attention_output_gate)
    fields.reject_as_unsupported("keys_as_values",
                                 "is not supported with attention_output_gate; remove one of them");
  if ((run.window > 0 || run.chunk > 0) &&
      (is_recurrent(run.mixer) || (model.indexer.is_used() && !model.grouped_output.is_used())))
    fields.reject(run.window > 0 ? "sliding_window" : "attention_chunk_size",
                  "applies only to dense attention; remove it");
  if (run.compress_ratio > 0 && !model.grouped_output.is_used())
    fields.reject("compress_ratio", "requires compressed attention; give o_groups of the model");
  if (!run.indexer && !model.indexer.is_used())
    fields.reject("indexer", "has no effect without index_n_heads of the model; remove it");
  if (run.window > 0 && run.chunk > 0)
    fields.reject("sliding_window", "contradicts attention_chunk_size; give one of them");
  fields.finish();
  name_unused_sizes(value, run, model);
  return run;
}

void read_runs(const JsonValue& list, Problems& problems, Model& model) {
  if (!list.is_array() || list.elements().empty())
    return problems.add(list.problem("must be a list of {\"count\", \"ffn_hidden_size\", ...}"));
  for (const JsonValue& element : list.elements())
    model.layer_runs.push_back(read_run(element, model, problems));
}

std::string runs_json(const Model& model) {
  std::vector<std::string> runs;
  for (const LayerRun& run : model.layer_runs) {
    JsonWriter json;
    json.begin_object();
    write_fields(layer_run_fields(), json, run);
    json.end_object();
    runs.push_back(json.text());
  }
  return json_list(runs);
}

void read_vision(const JsonValue& value, Problems& problems, Model& model) {
  if (value.is_object())
    model.vision = value;
  else
    problems.add(value.problem("must be an object with \"text_tokens\" and \"parts\""));
}

std::string vision_json(const Model& model) {
  if (!model.vision) return "";
  JsonWriter json;
  copy_json(json, *model.vision);
  return json.text();
}

bool has_query_latent(const Model& model) {
  return model.latent_attention.is_used() || model.grouped_output.is_used();
}

template <auto kMember>
constexpr FieldRow<Model> latent_field(std::string_view key, std::string_view description) {
  return field<&Model::latent_attention, kMember>(key, description)
      .range(1, kMaxWidth)
      .in(kAttentionFields)
      .only_with("kv_lora_rank", [](const Model& m) { return m.latent_attention.is_used(); });
}
template <auto kMember>
constexpr FieldRow<Model> moe_field(std::string_view key, std::string_view description) {
  return field<&Model::experts, kMember>(key, description)
      .always_written()
      .in(kMoeFields)
      .only_with("num_experts", [](const Model& m) { return m.experts.are_used(); });
}
template <auto kMember>
constexpr FieldRow<Model> delta_field(std::string_view key, std::string_view description) {
  return field<&Model::delta_rule, kMember>(key, description)
      .range(1, kMaxHeads)
      .in(kMixerFields)
      .only_with("linear_num_key_heads", [](const Model& m) { return m.delta_rule.is_used(); });
}
template <auto kMember>
constexpr FieldRow<Model> mamba_field(std::string_view key, std::string_view description) {
  return field<&Model::mamba, kMember>(key, description)
      .range(1, kMaxHeads)
      .in(kMixerFields)
      .only_with("mamba_num_heads", [](const Model& m) { return m.mamba.is_used(); });
}
template <auto kMember>
constexpr FieldRow<Model> indexer_field(std::string_view key, std::string_view description) {
  return field<&Model::indexer, kMember>(key, description)
      .range(1, kMaxHeads)
      .in(kMixerFields)
      .only_with("index_n_heads", [](const Model& m) { return m.indexer.is_used(); });
}

/// Declares a numeric field, such as rope_theta, that does not affect performance and is therefore
/// not stored in Model. The launch-script exporters read it directly from the model file
/// (interop/exporters/model_constants.h).
constexpr FieldRow<Model> exported_constant(std::string_view key, std::string_view description,
                                            double max) {
  return FieldRow<Model>{
      .spec = {.key = key, .description = description, .type = FieldType::kNumber}}
      .positive_up_to(max)
      .by_default("none");
}

void check_rope_scaling(const JsonValue& value, Problems& problems, Model& /*model*/) {
  if (!value.member("rope_type") && !value.member("type"))
    problems.add(value.problem("= " + value.excerpt() +
                               " must be an object with a \"rope_type\", as in config.json"));
}

constexpr FieldRow<Model> kModelFields[] = {
    field<&Model::name>("name", "For reports").required(),
    text_field<Model>("source", "Where the numbers come from"),
    field<&Model::num_layers>("num_layers",
                              "Layers; by default each is an attention block and an MLP")
        .range(1, kMaxLayers)
        .required(),
    field<&Model::hidden_size>("hidden_size", "Width of the residual stream")
        .range(1, kMaxWidth)
        .required(),
    field<&Model::num_heads>("num_heads", "Query heads").range(1, kMaxHeads).required(),
    field<&Model::num_kv_heads>("num_kv_heads",
                                "Key and value heads; fewer than `num_heads` is grouped-query "
                                "attention (GQA). Divides `num_heads`")
        .range(1, kMaxHeads)
        .always_written()
        .by_default("`num_heads`", [](const Model& m) -> FieldValue { return m.num_heads; }),
    field<&Model::head_dim>("head_dim", "Elements per head; even with rotary positions")
        .range(1, kMaxWidth)
        .always_written()
        .by_default("`hidden_size / num_heads`",
                    [](const Model& m) -> FieldValue { return m.hidden_size / m.num_heads; })
        .only_with("kv_lora_rank 0", [](const Model& m) { return !m.latent_attention.is_used(); }),
    field<&Model::ffn_hidden_size>("ffn_hidden_size", "Inner width of the MLP")
        .range(1, kMaxWidth)
        .always_written()
        .by_default("`4 * hidden_size`",
                    [](const Model& m) -> FieldValue { return 4 * m.hidden_size; }),
    field<&Model::activation>("activation", "Activation function of the MLP")
        .one_of(choices_in<kActivationNames>)
        .always_written(),
    field<&Model::gated_mlp>("gated_mlp",
                             "The MLP has a gate and an up projection; `swiglu` needs it")
        .always_written()
        .by_default(
            "`true` with `swiglu`",
            [](const Model& m) -> FieldValue { return m.activation == Activation::kSwiglu; }),
    field<&Model::norm>("norm", "Normalization; each layer has two")
        .one_of(choices_in<kNormNames>)
        .always_written(),
    field<&Model::norm_bias>("norm_bias", "Norms have a bias; never with `rms_norm`")
        .always_written()
        .by_default("`true` with `layer_norm`",
                    [](const Model& m) -> FieldValue { return m.norm == Norm::kLayerNorm; }),
    field<&Model::linear_bias>("linear_bias", "Linear layers have a bias").always_written(),
    field<&Model::qkv_bias>("qkv_bias", "The query, key and value projection has a bias")
        .always_written()
        .by_default("`linear_bias`", [](const Model& m) -> FieldValue { return m.linear_bias; }),
    field<&Model::position_embedding>("position_embedding",
                                      "Position encoding; `learned` is a table of parameters")
        .one_of(choices_in<kPositionNames>)
        .always_written(),
    field<&Model::max_positions>(
        "max_positions",
        "Rows of the learned position table; required with `learned`, and 0 otherwise")
        .range(0, kMaxRows)
        .always_written(),
    exported_constant("rope_theta", "For launch scripts", 1e15),
    custom_field<Model>("rope_scaling", "Likewise, as in `config.json`", R"({"type": "object"})",
                        check_rope_scaling, [](const Model&) { return std::string(); })
        .by_default("none"),
    exported_constant("partial_rotary_factor", "Likewise", 1),
    exported_constant("norm_epsilon", "Likewise", 1),
    field<&Model::vocab_size>("vocab_size",
                              "Size of the vocabulary. A stack may pad it (`vocab_divisor`)")
        .range(1, kMaxRows)
        .required(),
    field<&Model::tied_embeddings>(
        "tied_embeddings", "The logits use the word embedding; `false` adds an output matrix")
        .always_written(),
    field<&Model::logits_bias>("logits_bias", "The logits have a bias (Phi-2)"),
    field<&Model::num_labels>("num_labels",
                              "The head scores this many labels for each token in place of the "
                              "vocabulary, as in a reward model; needs `tied_embeddings` false")
        .range(0, kMaxRows),
    custom_field<Model>(
        "modules",
        "The linear modules in Transformers that differ from Llama's, such as `qkv_proj`. "
        "`w_in=gate_up_proj:0` names section 0 of the matrix that has the second name",
        R"({"type": "array", "minItems": 1, "items": {"type": "string"}})",
        [](const JsonValue& list, Problems& problems, Model& model) {
          model.modules = read_model_modules(list, problems);
        },
        [](const Model& model) { return json_list(model.modules, true); })
        .by_default("none"),
    custom_field<Model>("vision", "A [vision tower](#vision-towers), with its `parts`",
                        R"({"type": "object", "required": ["text_tokens", "parts"]})", read_vision,
                        vision_json)
        .by_default("none"),
    field<&Model::causal>("causal", "Tokens attend to earlier ones only; `false` is bidirectional")
        .always_written(),
    field<&Model::embedding_norm>("embedding_norm", "A norm follows the embedding (BLOOM, BERT)")
        .always_written(),
    field<&Model::final_norm>("final_norm", "A norm follows the last layer; `false` for BERT")
        .always_written(),
    field<&Model::token_types>("token_types", "Rows of BERT's segment embedding")
        .range(0, kMaxRows)
        .always_written(),
    field<&Model::pooler>("pooler", "BERT's dense layer on the first token; needs `causal` false")
        .always_written(),
    field<&Model::mlm_head>(
        "mlm_head",
        "BERT's dense layer, norm and vocabulary bias before the logits; needs `causal` false")
        .always_written(),
    field<&Model::masked_token_fraction>(
        "masked_token_fraction",
        "With `mlm_head`, the fraction of the tokens that get logits and a loss: 0.15 in BERT's "
        "pretraining. Each rank keeps at least one token")
        .range(0, 1),
    field<&Model::nsp_head>("nsp_head", "BERT's next-sentence classifier; needs `pooler`")
        .always_written(),
    field<&Model::post_norms>("post_norms",
                              "Attention and MLP are each followed by another norm (Gemma 2)")
        .in(kAttentionFields),
    field<&Model::parallel_block>("parallel_block",
                                  "Attention and MLP read the result of one norm (Cohere)")
        .in(kAttentionFields),
    field<&Model::parallel_residual>(
        "parallel_residual",
        "Attention and MLP read the same input, each through its own norm (Pythia)")
        .in(kAttentionFields),
    field<&Model::activation_tensors>(
        "activation_tensors",
        "Further tensors of the MLP's inner width that Transformers saves, because it writes the "
        "activation in Python: 3 for `gelu_new`")
        .range(0, 100)
        .in(kAttentionFields),
    field<&Model::norm_weights>("norm_weights", "Norms have a learned weight").in(kAttentionFields),
    field<&Model::attention_output_bias>(
        "attention_output_bias", "The output projection has a bias even without `linear_bias`")
        .in(kAttentionFields),
    field<&Model::moe_branch_norms>("moe_branch_norms",
                                    "Router, routed experts and shared expert have four more norms "
                                    "(Gemma 4), which are simulated in series")
        .in(kMoeFields),
    field<&Model::fp32_norm>("fp32_norm", "Norms apply their weight in fp32 (Gemma, Cohere)")
        .in(kAttentionFields),
    field<&Model::allows_dropout>(
        "dropout", "With `layer_norm`, dropout follows the embedding, attention and the MLP")
        .in(kAttentionFields),
    field<&Model::logit_softcapping>("logit_softcapping", "A tanh bounds the logits (Gemma 2)")
        .in(kAttentionFields),
    field<&Model::qk_norm>("qk_norm",
                           "Norms of queries and keys, for each head or across `all_heads`")
        .one_of(choices_in<kQkNormNames>)
        .in(kAttentionFields),
    field<&Model::attention_sinks>("attention_sinks",
                                   "Each head has a learned score without a value")
        .in(kAttentionFields),
    field<&Model::attention_output_gate>(
        "attention_output_gate",
        "A sigmoid gate, as wide as the queries, scales the result of attention")
        .in(kAttentionFields),
    field<&Model::residual_streams>(
        "hc_mult", "Residual streams, which hyper-connections mix around each block (DeepSeek-V4)")
        .range(1, 64),
    field<&Model::stream_weights>(
        "hc_weights", "`false` leaves the weights that mix these streams to generic blocks"),
    field<&Model::grouped_output, &GroupedOutput::groups>(
        "o_groups",
        "Compressed attention (DeepSeek-V4): groups of heads in the output projection; 0 is "
        "another attention")
        .range(0, kMaxHeads),
    field<&Model::grouped_output, &GroupedOutput::rank>("o_lora_rank", "Outputs of each such group")
        .range(1, kMaxWidth)
        .only_with("o_groups", [](const Model& m) { return m.grouped_output.is_used(); }),
    field<&Model::latent_attention, &LatentAttention::key_value_rank>(
        "kv_lora_rank",
        "Multi-head latent attention (MLA): width of the latent vector of keys and values; 0 is "
        "ordinary attention")
        .range(0, kMaxWidth)
        .in(kAttentionFields),
    latent_field<&LatentAttention::query_rank>(
        "q_lora_rank",
        "Width of the latent vector of queries; 0 projects them from the hidden state")
        .range(0, kMaxWidth)
        .always_written()
        .only_with("kv_lora_rank or o_groups", has_query_latent),
    latent_field<&LatentAttention::head_dim>(
        "qk_nope_head_dim", "Elements of a query or key head without rotary positions")
        .required(),
    latent_field<&LatentAttention::rotary_head_dim>(
        "qk_rope_head_dim", "Elements with rotary positions; all heads share those of the keys")
        .required()
        .only_with("kv_lora_rank or o_groups", has_query_latent),
    latent_field<&LatentAttention::value_head_dim>("v_head_dim", "Elements of a value head")
        .required(),
    field<&Model::delta_rule, &DeltaRule::key_heads>(
        "linear_num_key_heads", "Query and key heads of `gated_deltanet` and `kda`")
        .range(0, kMaxHeads)
        .in(kMixerFields),
    delta_field<&DeltaRule::value_heads>(
        "linear_num_value_heads", "Value heads: a multiple of the key heads, and as many in `kda`")
        .always_written()
        .by_default("`linear_num_key_heads`",
                    [](const Model& m) -> FieldValue { return m.delta_rule.key_heads; }),
    delta_field<&DeltaRule::key_head_dim>("linear_key_head_dim", "Elements of a key head"),
    delta_field<&DeltaRule::value_head_dim>("linear_value_head_dim", "Elements of a value head"),
    delta_field<&DeltaRule::conv_window>("linear_conv_kernel_dim",
                                         "Window of the causal convolution"),
    field<&Model::delta_rule, &DeltaRule::full_rank_gate>(
        "linear_full_rank_gate", "The output gate of `kda` has full rank (Kimi K3)")
        .in(kMixerFields)
        .only_with("linear_num_key_heads", [](const Model& m) { return m.delta_rule.is_used(); }),
    field<&Model::mamba, &Mamba2::heads>("mamba_num_heads", "Heads of `mamba2`")
        .range(0, kMaxHeads)
        .in(kMixerFields),
    mamba_field<&Mamba2::head_dim>("mamba_head_dim", "Elements of a head"),
    mamba_field<&Mamba2::groups>("mamba_num_groups", "Groups of heads that share B and C"),
    mamba_field<&Mamba2::state_dim>("mamba_state_dim", "States for each element of a head"),
    mamba_field<&Mamba2::conv_window>("mamba_conv_kernel_dim", "Window of the causal convolution"),
    field<&Model::indexer, &Indexer::heads>(
        "index_n_heads",
        "Heads of the indexer that makes latent attention sparse; 0 is dense attention")
        .range(0, kMaxHeads)
        .in(kMixerFields),
    indexer_field<&Indexer::head_dim>("index_head_dim", "Elements of a head of the indexer"),
    indexer_field<&Indexer::top_k>("index_topk", "Keys that each query attends to"),
    field<&Model::experts, &Experts::count>("num_experts",
                                            "Routed experts of an MoE layer; 0 is a dense model")
        .range(0, kMaxExperts)
        .in(kMoeFields),
    moe_field<&Experts::per_token>("num_experts_per_tok", "Experts per token (top-k)")
        .range(1, kMaxExperts)
        .required(),
    moe_field<&Experts::ffn_hidden_size>("moe_ffn_hidden_size", "Inner width of an expert")
        .range(1, kMaxWidth)
        .by_default("`ffn_hidden_size`",
                    [](const Model& m) -> FieldValue { return m.ffn_hidden_size; }),
    moe_field<&Experts::shared_ffn_hidden_size>("moe_shared_expert_intermediate_size",
                                                "Inner width of all shared experts together")
        .range(0, kMaxWidth),
    moe_field<&Experts::shared_gate>("moe_shared_expert_gate",
                                     "A gate scales the output of the shared experts"),
    field<&Model::experts, &Experts::latent_size>(
        "moe_latent_size",
        "Latent MoE: width of the tokens that routed experts get; 0 is `hidden_size`")
        .range(0, kMaxWidth)
        .in(kMoeFields)
        .only_with("num_experts", [](const Model& m) { return m.experts.are_used(); }),
    moe_field<&Experts::dense_layers>("first_k_dense_replace",
                                      "Dense layers before the first MoE layer")
        .range(0, kMaxLayers),
    moe_field<&Experts::every>("interleave_moe_layer_step",
                               "After those, one layer in this many is an MoE layer")
        .range(1, kMaxLayers),
    moe_field<&Experts::score>("moe_router_score_function", "Score function of the router")
        .one_of(choices_in<kScoreNames>),
    moe_field<&Experts::balance_bias>("moe_router_enable_expert_bias",
                                      "Each expert has a bias, which affects only the routing"),
    moe_field<&Experts::scales_inputs>(
        "moe_apply_probs_on_input",
        "The routing weights scale the experts' inputs, as in Llama 4. Transformers then runs all "
        "experts on every token"),
    moe_field<&Experts::groups>("moe_router_num_groups",
                                "Groups of experts for group-limited routing")
        .range(1, kMaxExperts),
    moe_field<&Experts::groups_per_token>("moe_router_group_topk",
                                          "Groups that a token's experts may come from")
        .range(1, kMaxExperts)
        .by_default("all", [](const Model& m) -> FieldValue { return m.experts.groups; }),
    field<&Model::more_predictions>("mtp_num_layers",
                                    "Multi-token prediction (MTP) modules after the last layer, "
                                    "each with one layer; DeepSeek-V3 trains with 1")
        .range(0, 100)
        .in(kMoeFields),
    custom_field<Model>(
        "blocks", "[Generic blocks](#generic-blocks), by the names that `layers` uses",
        R"({"type": "object", "additionalProperties": {"$ref": "#/$defs/block"}})",
        [](const JsonValue& value, Problems& problems, Model& model) {
          model.blocks =
              std::make_shared<std::vector<GenericBlock>>(read_generic_blocks(value, problems));
        },
        [](const Model& model) { return model.blocks ? generic_blocks_json(*model.blocks) : ""; })
        .by_default("none"),
    custom_field<Model>(
        "layers",
        "Where layers differ: a list of the objects below, which repeats up to `num_layers`",
        R"({"type": "array", "minItems": 1, "items": {"$ref": "#/$defs/layer"}})", read_runs,
        runs_json)
        .by_default("all identical"),
};

/// Returns the divisors of `number` as text, such as "1, 2, 3, 4, 6, 12".
std::string all_divisors_text(std::int64_t number) {
  std::string text;
  for (std::int64_t divisor = 1; divisor <= number; ++divisor)
    if (number % divisor == 0) text += (text.empty() ? "" : ", ") + std::to_string(divisor);
  return text;
}

void check_groups(Fields& fields, const Experts& e) {
  const bool is_config = is_huggingface_config(fields.value());
  const std::string groups = is_config ? "n_group" : "moe_router_num_groups";
  const std::string chosen = is_config ? "topk_group" : "moe_router_group_topk";
  if (e.count % e.groups != 0)
    return fields.reject(groups, "= " + std::to_string(e.groups) +
                                     " must divide num_experts = " + std::to_string(e.count));
  if (e.groups_per_token > e.groups)
    return fields.reject(chosen, "= " + std::to_string(e.groups_per_token) + " must be at most " +
                                     groups + " = " + std::to_string(e.groups));
  const std::int64_t within_reach = e.count / e.groups * e.groups_per_token;
  if (e.per_token > within_reach)
    fields.reject("num_experts_per_tok",
                  "= " + std::to_string(e.per_token) + " must be at most the " +
                      std::to_string(within_reach) +
                      " experts of the groups that a token may have (" + chosen + " = " +
                      std::to_string(e.groups_per_token) + " of " + std::to_string(e.groups) + ")");
}

void check_latent(Fields& fields, const Model& model) {
  const LatentAttention& latent = model.latent_attention;
  if (model.num_kv_heads != model.num_heads)
    fields.reject("num_kv_heads",
                  "= " + std::to_string(model.num_kv_heads) +
                      ": latent attention computes keys and values for each of num_heads = " +
                      std::to_string(model.num_heads) + "; leave it out");
  if (latent.rotary_head_dim % 2 != 0)
    fields.reject("qk_rope_head_dim", "= " + std::to_string(latent.rotary_head_dim) +
                                          " must be even: RoPE rotates pairs of elements");
  if (model.position_embedding != PositionEmbedding::kRotary)
    fields.reject("kv_lora_rank",
                  "selects latent attention, which requires rotary positions; set "
                  "position_embedding to \"rotary\"");
  if (model.qk_norm != QkNorm::kNone)
    fields.reject("qk_norm",
                  "does not apply to latent attention, which has its own norms; remove it");
}

}  // namespace

FieldTable<Model> model_fields() { return kModelFields; }
FieldTable<LayerRun> layer_run_fields() { return kLayerRunFields; }

std::vector<std::string> read_model_modules(const JsonValue& list, Problems& problems) {
  std::vector<std::string> names;
  for (const JsonValue& name : list.elements()) names.push_back(name.as_string().value_or(""));
  if (names.empty() || std::ranges::count(names, "") > 0)
    problems.add(list.problem("must be a list of names, such as [\"qkv\", \"proj\"]"));
  return names;
}

void check_experts(Fields& fields, const Model& model) {
  const Experts& e = model.experts;
  check_groups(fields, e);
  if (e.dense_layers + e.every > model.num_layers)
    fields.reject(e.every > 1 ? "interleave_moe_layer_step" : "first_k_dense_replace",
                  "leaves none of num_layers = " + std::to_string(model.num_layers) +
                      " layers with experts; lower it, or set num_experts to 0");
  if (e.shared_gate && e.shared_ffn_hidden_size == 0)
    fields.reject("moe_shared_expert_gate",
                  "= true requires shared experts; give moe_shared_expert_intermediate_size");
}

void read_model_fields(FieldTable<Model> table, Fields& fields, Problems& problems, Model& model) {
  read_fields(table, fields, problems, model);
  if (model.experts.are_used()) check_experts(fields, model);
  if (const LatentAttention& latent = model.latent_attention; latent.is_used()) {
    check_latent(fields, model);
    model.head_dim = latent.head_dim + latent.rotary_head_dim;
  }
}

void check_layer_fields(Fields& fields, const Model& model) {
  const std::string heads = "num_heads = " + std::to_string(model.num_heads);
  check_mixers(fields, model);
  const bool own_sizes = fields.has("head_dim") || model.latent_attention.is_used() ||
                         model.head_dim != model.hidden_size / model.num_heads;
  if (!own_sizes && model.hidden_size % model.num_heads != 0)
    fields.reject("hidden_size", "= " + std::to_string(model.hidden_size) +
                                     " must be a multiple of " + heads +
                                     "; change one of them, or give head_dim");
  if (model.num_heads % model.num_kv_heads != 0)
    fields.reject("num_kv_heads", "= " + std::to_string(model.num_kv_heads) + " must divide " +
                                      heads + " (" + all_divisors_text(model.num_heads) + ")");
  if (model.position_embedding == PositionEmbedding::kRotary && model.head_dim % 2 != 0)
    fields.reject("head_dim", "= " + std::to_string(model.head_dim) +
                                  " must be even: rotary position embedding rotates pairs of "
                                  "elements; change head_dim or position_embedding");
  if (model.activation == Activation::kSwiglu && !model.gated_mlp)
    fields.reject("gated_mlp",
                  "= false contradicts activation = \"swiglu\", which is gated; leave "
                  "gated_mlp out, or choose another activation");
  if (model.norm == Norm::kRmsNorm && model.norm_bias)
    fields.reject("norm_bias",
                  "= true, but an RMS norm has no bias; leave it out, or set norm to "
                  "\"layer_norm\"");
  if (model.post_norms && model.attention_output_bias)
    fields.reject_as_unsupported("attention_output_bias",
                                 "= true is not supported with post_norms; remove one of them");
  if (model.post_norms && model.linear_bias)
    fields.reject("post_norms",
                  "= true is not supported after layers with a bias; set linear_bias to false");
}

std::string_view name_of(Norm norm) { return kNormNames[static_cast<std::size_t>(norm)]; }
std::string_view name_of(Activation activation) {
  return kActivationNames[static_cast<std::size_t>(activation)];
}
std::string_view name_of(PositionEmbedding position) {
  return kPositionNames[static_cast<std::size_t>(position)];
}
std::string_view name_of(Mixer mixer) { return kMixerNames[static_cast<std::size_t>(mixer)]; }
std::string_view name_of(QkNorm norm) { return kQkNormNames[static_cast<std::size_t>(norm)]; }

}  // namespace stepcast
