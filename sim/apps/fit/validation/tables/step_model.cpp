#include "sim/apps/fit/validation/tables/step_model.h"

#include "sim/base/words.h"

namespace stepcast {
namespace {

/// The default vocabulary size: GPT-2's 50,257 tokens, padded to a multiple of 128.
constexpr std::int64_t kAssumedVocabulary = 50304;

void set_family(const StepRow& row, Model& model) {
  if (row.gated_mlp == true) {
    model.gated_mlp = true;
    model.activation = Activation::kSwiglu;
    model.norm = Norm::kRmsNorm;
    model.position_embedding = PositionEmbedding::kRotary;
    model.linear_bias = model.qkv_bias = model.norm_bias = false;
  } else if (row.model.starts_with("BLOOM")) {
    model.position_embedding = PositionEmbedding::kAlibi;
    model.embedding_norm = true;
  } else {
    model.max_positions = *row.seq_len;
  }
}

Model model_of_columns(const StepRow& row, std::vector<Note>& assumptions) {
  Model model;
  model.hidden_size = *row.hidden_size;
  model.num_heads = *row.num_heads;
  model.num_kv_heads = model.num_heads;
  model.head_dim = row.head_dim.value_or(model.hidden_size / model.num_heads);
  model.ffn_hidden_size =
      published_or(row.ffn_hidden_size, 4 * model.hidden_size, "ffn_hidden_size 4 h", assumptions);
  model.vocab_size = published_or(row.vocab_size, kAssumedVocabulary,
                                  "vocab_size " + std::to_string(kAssumedVocabulary), assumptions);
  const bool is_gated = row.gated_mlp == true;
  model.tied_embeddings =
      published_or(row.tied_embeddings, !is_gated,
                   is_gated ? "untied embeddings" : "tied embeddings", assumptions);
  set_family(row, model);
  if (row.num_experts.value_or(0) > 0)
    model.experts = {.count = *row.num_experts,
                     .per_token = *row.experts_per_token,
                     .ffn_hidden_size = *row.moe_ffn_hidden_size};
  return model;
}

}  // namespace

Model with_stated_sizes(Model model, const StepRow& row) {
  const bool splits_hidden = model.head_dim * model.num_heads == model.hidden_size;
  const bool is_multi_head = model.num_kv_heads == model.num_heads;
  model.hidden_size = row.hidden_size.value_or(model.hidden_size);
  model.num_heads = row.num_heads.value_or(model.num_heads);
  model.num_kv_heads = number_of<std::int64_t>(row.num_kv_heads)
                           .value_or(is_multi_head ? model.num_heads : model.num_kv_heads);
  if (row.gated_mlp && *row.gated_mlp != model.gated_mlp) {
    model.gated_mlp = *row.gated_mlp;
    model.activation = model.gated_mlp ? Activation::kSwiglu : Activation::kGelu;
  }
  if (splits_hidden && model.num_heads > 0) model.head_dim = model.hidden_size / model.num_heads;
  model.head_dim = row.head_dim.value_or(model.head_dim);
  model.ffn_hidden_size = row.ffn_hidden_size.value_or(model.ffn_hidden_size);
  model.vocab_size = row.vocab_size.value_or(model.vocab_size);
  model.tied_embeddings = row.tied_embeddings.value_or(model.tied_embeddings);
  if (!model.experts.are_used() && row.num_experts.value_or(0) <= 1) return model;
  model.experts.count = row.num_experts.value_or(model.experts.count);
  model.experts.dense_layers = row.dense_layers.value_or(model.experts.dense_layers);
  model.experts.per_token = row.experts_per_token.value_or(model.experts.per_token);
  model.experts.ffn_hidden_size = row.moe_ffn_hidden_size.value_or(model.experts.ffn_hidden_size);
  return model;
}

Model model_of(const StepRow& row, const Model* like, std::vector<Note>& assumptions) {
  if (like)
    assumptions.push_back(assumption_note("row_model", "what no column says as in " + like->name));
  Model model = with_stated_sizes(like ? *like : model_of_columns(row, assumptions), row);
  model.name = row.model.empty() ? "model of " + row.id : row.model;
  model.num_layers = *row.num_layers;
  return model;
}

}  // namespace stepcast
