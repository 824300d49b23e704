// What is trained: a transformer, as models/*.json says it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/model/experts.h"
#include "sim/model/generic_block.h"
#include "sim/model/mixers.h"

namespace stepcast {

class JsonWriter;
struct Composition;

enum class Norm : std::uint8_t { kLayerNorm, kRmsNorm };
/// With a gate (gated_mlp) the function is that of the gate; kSwiglu is SiLU and always gated.
enum class Activation : std::uint8_t { kGelu, kRelu, kSwiglu, kSquaredRelu };
/// alibi costs nothing measurable; rotary is a kernel; learned is a table of parameters.
enum class PositionEmbedding : std::uint8_t { kLearned, kRotary, kAlibi, kNone };
/// Norms of queries and keys: of each head by itself, or of all heads in a row.
enum class QkNorm : std::uint8_t { kNone, kPerHead, kAllHeads };

/// As models/*.json spell them.
std::string_view name_of(Norm norm);
std::string_view name_of(Activation activation);
std::string_view name_of(PositionEmbedding position);
std::string_view name_of(QkNorm norm);
std::string_view name_of(Mixer mixer);

/// Layers in a row that are alike, where a model has several kinds. What is 0 is as in the model.
struct LayerRun {
  std::int64_t count = 1;
  std::int64_t num_heads = 0, num_kv_heads = 0;
  std::int64_t ffn_hidden_size = 0;
  std::int64_t head_dim = 0, value_head_dim = 0;
  bool keys_as_values = false;        ///< The key projection gives the values, too (Gemma 4).
  bool attention = true, mlp = true;  ///< false: the layer is without that half
  std::int64_t window = 0;  ///< a token sees so many, itself the last one; 0: all before it
  std::int64_t chunk = 0;   ///< tokens see those of their chunk only, which has so many
  bool rotary = true;       ///< false: without the model's rotary positions
  Mixer mixer = Mixer::kAttention;
  bool experts = true;  ///< false: the MLP is dense, also where the model has experts
  /// Compressed attention also sees one key for each group of this many earlier tokens; 0: none.
  std::int64_t compress_ratio = 0;
  /// false: the layer reuses the keys that an earlier one chose, or sees all compressed keys.
  bool indexer = true;
  std::vector<std::string> blocks = {};  ///< the names of the generic blocks that run first

  /// Returns the layer's mixer, which is none if it would be attention and that is turned off.
  Mixer used_mixer() const {
    return mixer == Mixer::kAttention && !attention ? Mixer::kNone : mixer;
  }
  /// Returns whether the layers of both runs are the same, whatever their number.
  bool is_like(LayerRun other) const {
    other.count = count;
    return other == *this;
  }
  bool operator==(const LayerRun&) const = default;
};

/// Names are Megatron-LM's and Hugging Face's. Counts are those of the whole model, unpadded; a
/// default in a comment is what read_model takes for a missing key (tools/manual/models.md has the
/// list).
struct Model {
  std::string name;
  std::int64_t num_layers = 0;
  std::int64_t hidden_size = 0;
  std::int64_t num_heads = 0;
  std::int64_t num_kv_heads = 0;     ///< default num_heads; less with grouped-query attention
  std::int64_t head_dim = 0;         ///< default hidden_size / num_heads
  std::int64_t ffn_hidden_size = 0;  ///< default 4 hidden_size
  bool gated_mlp = false;  ///< two matrices up (gate and value), one down; default: swiglu
  Activation activation = Activation::kGelu;
  Norm norm = Norm::kLayerNorm;
  PositionEmbedding position_embedding = PositionEmbedding::kLearned;
  std::int64_t max_positions =
      0;  ///< rows of the learned position table; 0 with any other embedding
  std::int64_t vocab_size = 0;
  bool tied_embeddings = true;
  bool linear_bias = true;  ///< biases of all linear layers but the query, key, value projection
  bool qkv_bias = true;     ///< biases of the query, key, value projection; default linear_bias
  bool norm_bias = true;    ///< default: with layer norm, not with RMS norm
  bool causal = true;       ///< false: bidirectional (BERT)
  bool embedding_norm = false;  ///< a norm after the embedding (BLOOM, BERT)
  bool final_norm = true;
  std::int64_t token_types = 0;  ///< BERT's segment embeddings
  bool pooler = false;           ///< BERT's dense layer on [CLS]
  bool mlm_head = false;         ///< BERT's dense + norm (+ vocabulary bias) before the logits
  bool nsp_head = false;         ///< BERT's next-sentence classifier (H x 2)
  /// Gone through in order, again and again up to num_layers; empty: all layers are alike.
  std::vector<LayerRun> layer_runs = {};
  Experts experts = {};
  LatentAttention latent_attention = {};
  QkNorm qk_norm = QkNorm::kNone;
  bool post_norms = false;             ///< norms behind attention and MLP as well (Gemma 2)
  bool attention_sinks = false;        ///< a learned score of each head that no value belongs to
  bool parallel_block = false;         ///< Attention and MLP read the result of one norm (Cohere).
  bool attention_output_bias = false;  ///< a bias of that projection even without `linear_bias`
  bool logits_bias = false;
  std::int64_t num_labels = 0;  ///< The head scores this many labels; 0: the vocabulary.
  /// The router, the routed experts and the shared expert have norms of their own (Gemma 4).
  bool moe_branch_norms = false;
  /// A vision tower, which only the functions of vision_tower.h make a part of the model.
  std::optional<JsonValue> vision = {};
  /// What the reader of a Hugging Face config assumed or left out; input_warnings() reports it.
  std::vector<Problem> warnings = {};
  std::int64_t more_predictions = 0;  ///< modules behind the last layer that predict further tokens
  /// A model made of other parts than embedding, layers and head: all else but `name` is unused.
  /// Null: a transformer.
  std::shared_ptr<const Composition> composition = {};
  /// With `mlm_head`: the fraction of the tokens for which logits and the loss are computed.
  double masked_token_fraction = 1;
  bool fp32_norm = false;          ///< Norms apply their weight in fp32 (Gemma, Cohere).
  bool logit_softcapping = false;  ///< A tanh bounds the logits (Gemma 2).
  /// A sigmoid gate, projected along with the queries, scales the result of attention (Qwen3-Next).
  bool attention_output_gate = false;
  DeltaRule delta_rule = {};
  Mamba2 mamba = {};
  Indexer indexer = {};
  bool allows_dropout = true;  ///< has_hidden_dropout() has the other conditions.
  GroupedOutput grouped_output = {};
  std::int64_t residual_streams = 1;  ///< Hyper-connections mix several (DeepSeek-V4).
  /// The names of the linear modules in Transformers, for the matrices that lack Llama's.
  std::vector<std::string> modules = {};
  std::int64_t activation_tensors = 0;
  bool norm_weights = true, stream_weights = true, parallel_residual = false;
  std::shared_ptr<const std::vector<GenericBlock>> blocks = {};  ///< null if there are none

  /// Returns the generic block of that name, or null.
  const GenericBlock* block(std::string_view block_name) const;
  /// Returns the number of logits of a token, before any padding.
  std::int64_t num_logits() const { return num_labels > 0 ? num_labels : vocab_size; }
  bool has_sparse_attention() const { return indexer.is_used() || grouped_output.is_used(); }
  /// Returns whether norms scale by 1 + weight. Among the families with fp32 norms, Gemma (GELU)
  /// and Qwen3-Next (gated attention) do, but OLMo and gpt-oss do not.
  bool has_zero_centered_norms() const {
    return fp32_norm && (activation == Activation::kGelu || attention_output_gate);
  }
};

/// Models beyond this many parameters are refused, which keeps every size in bytes within 64 bits.
inline constexpr double kMaxParameters = 1e15;

/// Parameters of one rank's share are lowering's; these are the whole model's.
struct ParameterCount {
  std::int64_t embedding = 0;  ///< word, position, token-type tables and their norm
  std::int64_t per_layer = 0;
  std::int64_t head = 0;  ///< final norm, output matrix if untied, BERT's heads
  std::int64_t total = 0;
};
/// Throws Error(kInput) for more than kMaxParameters.
ParameterCount count_parameters(const Model& model);
/// "14.77 B parameters"
std::string parameters_text(std::int64_t parameters);
/// Returns the number of parameters_text() without the noun: "8.03 B".
std::string parameter_count_text(std::int64_t parameters);

/// Which attention scores count as model FLOPs: all, or those that a causal mask leaves.
enum class AttentionFlops : std::uint8_t { kFull, kCausal };

/// Returns the model FLOPs of one forward pass over one sequence of `seq_len` tokens (Narayanan et
/// al. 2021, eq. 3, generalized to GQA and gated MLPs): GEMMs and the attention core. With kFull,
/// for GPT that is 24 s l h^2 (1 + s/6h + V/12lh). Training
/// takes three times as many; full recompute runs the layers, not the logits, a fourth time.
Flops forward_flops_per_sequence(const Model& model, std::int64_t seq_len,
                                 AttentionFlops attention = AttentionFlops::kFull);
/// Of one training step of `sequences`: what model FLOP/s utilisation counts.
Flops training_flops(const Model& model, std::int64_t seq_len, std::int64_t sequences);

/// Reads one model object, ours or the config.json of Hugging Face (huggingface.h); every mistake
/// goes to `problems`. What is returned after a mistake is harmless, and is not to be used.
/// Without `may_describe`, a config.json that needs the describer is such a mistake.
Model read_model(JsonValue value, Problems& problems, bool may_describe = true);

/// Writes every field as read_model() reads it.
void write_model(JsonWriter& json, const Model& model);

}  // namespace stepcast
