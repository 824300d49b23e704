// The kinds of layer, one file each: shapes in, operators out. Each function appends to a graph and
// returns the tensor that carries on.
#pragma once

#include <string>
#include <vector>

#include "sim/model/layers/heads.h"
#include "sim/model/layers/sequences.h"

namespace stepcast {

/// Norm of the rows of `input` (local_tokens, H). `readers` is the number of linear modules that
/// read the result in eager PyTorch.
TensorId add_norm(GraphBuilder& graph, const std::string& name, TensorId input,
                  std::int64_t readers = 1);
/// Appends the norm of `input` (local_tokens, `width`).
TensorId add_norm_of_width(GraphBuilder& graph, const std::string& name, TensorId input,
                           std::int64_t width, std::int64_t readers = 1);
/// The same of other rows, which lie dense in `input`.
struct NormRows {
  std::int64_t rows = 0, width = 0;
  bool partial = false;  ///< tensor-parallel ranks see the same weight for different rows
  std::int64_t readers = 1;
};
TensorId add_norm_of_rows(GraphBuilder& graph, const std::string& name, TensorId input,
                          const NormRows& of);
/// Bias, dropout and sum of a branch and the residual stream, both (local_tokens, H).
TensorId add_residual(GraphBuilder& graph, const std::string& name, TensorId branch,
                      TensorId residual);
/// Appends `output` = dropout(`branch` + its pending bias) + `residual`, and returns `output`. All
/// three have the layout `all`; `residual` may be kNoTensor.
TensorId add_bias_dropout_sum(GraphBuilder& graph, const std::string& name, const Layout& all,
                              TensorId branch, TensorId residual, TensorId output,
                              bool dropout = false);

/// Appends an elementwise function of `input`, which has the layout `all`. The operator saves
/// either its input or its output for the backward pass.
TensorId add_elementwise(GraphBuilder& graph, const std::string& name, TensorId input,
                         const Layout& all, KernelArguments::Function function,
                         bool saves_output = false);

/// Columns, or heads, of a tensor that become those of another one. Where several come from one
/// place (Layout::repeat), it gets the sum of their gradients.
struct Piece {
  TensorId from = kNoTensor;
  Layout at, to;
};
/// A new tensor that all pieces together fill.
TensorId add_pieces(GraphBuilder& graph, const std::string& name, std::int64_t elements,
                    const std::vector<Piece>& pieces);
/// Appends a copy of `input`, which has the layout `all`.
TensorId add_copy(GraphBuilder& graph, const std::string& name, TensorId input, const Layout& all);
/// All-gathers `input` among the tensor-parallel ranks, and returns `own` elements of the result.
/// Set `sums_gradient` if the ranks take different elements: the gradient is then reduce-scattered.
TensorId add_gathered_shards(GraphBuilder& graph, const std::string& name, TensorId input,
                             std::int64_t own, bool sums_gradient);

/// Turns the first columns of each row of (tokens, width), in heads; the others go along. Returns
/// its input in a layer without rotary positions.
struct RotaryColumns {
  std::int64_t width = 0, rotated = 0, head_dim = 0;
  bool keeps_input = false;  ///< autograd holds views of it
};
TensorId add_rotary(GraphBuilder& graph, const std::string& name, TensorId input,
                    const RotaryColumns& columns);
/// Norms of queries and keys (Model::qk_norm); `qkv` and the result are packed.
TensorId add_qk_norm(GraphBuilder& graph, TensorId qkv, const Heads& heads);
/// Queries, keys and values of latent attention from (local_tokens, H), packed and turned.
TensorId add_latent_projections(GraphBuilder& graph, TensorId input, const Heads& heads);
/// Appends a down-projection of latent attention, which every tensor-parallel rank holds whole.
TensorId add_latent_down(GraphBuilder& graph, const std::string& name, Projection::Kind kind,
                         TensorId input, std::int64_t width);
/// The learned score of each head that no value belongs to; none where the model has no sinks.
std::vector<WeightId> add_sinks(GraphBuilder& graph, const Heads& heads);
/// Projections and attention core; input and result (local_tokens, H).
TensorId add_attention(GraphBuilder& graph, TensorId input);
/// Adds the gated DeltaNet, KDA or Mamba-2 block that GraphBuilder::run() names. Input and result
/// are (local_tokens, H).
TensorId add_recurrent_mixer(GraphBuilder& graph, TensorId input);
/// Adds only the scan of that block, on rows of queries, keys and values, and of gates.
TensorId add_scan(GraphBuilder& graph, TensorId input, TensorId gates);
/// Adds `block`, whose input and result are the residual stream.
TensorId add_generic_block(GraphBuilder& graph, const GenericBlock& block, TensorId stream);
/// Adds latent attention over the keys that an indexer selects, up to the output projection. The
/// input is (local_tokens, H), and the result (tokens, local heads).
TensorId add_sparse_attention(GraphBuilder& graph, TensorId input, const Heads& heads);
/// Adds DeepSeek-V4's attention over a window and compressed keys, with its output projection.
/// Input and result are (local_tokens, H).
TensorId add_compressed_attention(GraphBuilder& graph, TensorId input, const Heads& heads);

/// These add an all-to-all among all context-parallel ranks: from a rank's tokens to whole
/// sequences of its share of the heads, and back. `sections` are the widths in a token's row that
/// are each split among the ranks. Without context parallelism they return `input`.
TensorId add_swap_to_heads(GraphBuilder& graph, const std::string& name, TensorId input,
                           std::vector<std::int64_t> sections);
TensorId add_swap_to_tokens(GraphBuilder& graph, const std::string& name, TensorId input,
                            std::int64_t width);
/// Returns the operator that computes function(gate) * input. Both may be columns of one tensor.
Operator gate_operator(GraphBuilder& graph, const std::string& name, const OperandRef& gate,
                       const OperandRef& input, KernelArguments::Function function);
/// The core where ranks share sequences: `qkv` holds this rank's pieces of them, and so does the
/// result (tokens, local heads).
TensorId add_context_parallel_core(GraphBuilder& graph, TensorId qkv);
/// The same where they pass keys and values round a ring, or share out heads (LocalShape).
TensorId add_exchanged_core(GraphBuilder& graph, TensorId qkv);
/// One fused kernel over whole sequences, packed as `heads` says. Dao 2023 (FlashAttention-2):
/// keeps q, k, v, the result and one log-sum per query and head.
TensorId add_fused_core(GraphBuilder& graph, TensorId qkv, const Heads& heads);
/// This rank's place in the ring, and the group that the ring is.
struct RingPlace {
  std::int64_t size = 1, index = 0;
  std::string over = {};
};
/// `heads.tokens` are those of a sequence that this rank has: one piece from its front and one from
/// its back, one behind the other.
TensorId add_ring_core(GraphBuilder& graph, TensorId qkv, const Heads& heads,
                       const RingPlace& ring);
/// Up, activation, down; input and result (local_tokens, H). `ffn` counts for all ranks.
TensorId add_mlp(GraphBuilder& graph, TensorId input, const std::string& name, std::int64_t ffn);
/// Of the model, with its gate where it has one, on rows of `ffn` results.
TensorId add_activation(GraphBuilder& graph, const std::string& name, TensorId up,
                        std::int64_t rows, std::int64_t ffn);
/// The experts of a layer in the place of its MLP; input and result (local_tokens, H).
TensorId add_experts(GraphBuilder& graph, TensorId input);
/// Word, position and token-type embedding; result (local_tokens, H).
TensorId add_embedding(GraphBuilder& graph);
/// Rows of the word embedding for these ids; result (local_tokens, H).
TensorId add_words(GraphBuilder& graph, OperandRef::Source ids);
/// Attention, MLP or experts, and the sums between them, as GraphBuilder::run() says.
TensorId add_layer(GraphBuilder& graph, TensorId input, const LayerForm& form = {});
/// A number for every word and token, and each token's largest.
struct Logits {
  TensorId all = kNoTensor;
  TensorId row_maximum = kNoTensor;  ///< where asked for, or ranks share out the words
};
Logits add_logits(GraphBuilder& graph, TensorId hidden_states, bool row_maximum);
/// BERT's, of the columns that this rank has.
WeightId add_vocabulary_bias(GraphBuilder& graph, std::int64_t columns);
/// Logits of all words, and what they are off by.
void add_logits_and_loss(GraphBuilder& graph, TensorId hidden_states);
/// What logits (tokens, padded_vocab) are off by. `row_maximum`: of each row, where ranks split the
/// vocabulary; else kNoTensor, and the loss finds it itself.
void add_loss(GraphBuilder& graph, TensorId logits, TensorId row_maximum);
/// Adds a temporary to `op`, and returns a kernel that writes its first `written` elements.
KernelCall fill_temporary(GraphBuilder& graph, Operator& op, Tensor temporary,
                          std::int64_t written);
/// Adds the output projection and the cross entropy as one operator that computes the logits of
/// only some tokens at a time.
void add_chunked_loss(GraphBuilder& graph, TensorId hidden_states);
/// How far they are from those of the teacher, which come from its own head.
void add_divergence(GraphBuilder& graph, const Logits& logits);
/// Adds the mean squared error between the teacher's last hidden states and these, which a trained
/// matrix takes to the teacher's width [Jiao et al. 2020, TinyBERT].
void add_error_of_states(GraphBuilder& graph, TensorId states);
/// Behind the last layer's output: modules that predict further tokens.
void add_predictions(GraphBuilder& graph, TensorId hidden_states);
/// From the last layer's output to the loss.
void add_lm_head(GraphBuilder& graph, TensorId input);

}  // namespace stepcast
