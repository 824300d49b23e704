#include "sim/model/operators.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/model/parts.h"

namespace stepcast {
namespace {

Model gpt() {
  Model model;
  model.num_layers = 3;
  model.hidden_size = 256;
  model.num_heads = model.num_kv_heads = 8;
  model.head_dim = 32;
  model.ffn_hidden_size = 1024;
  model.vocab_size = 4096;
  model.max_positions = 128;
  return model;
}

Model llama() {
  Model model = gpt();
  model.norm = Norm::kRmsNorm;
  model.activation = Activation::kSwiglu;
  model.gated_mlp = true;
  model.num_kv_heads = 2;
  model.linear_bias = model.qkv_bias = model.norm_bias = false;
  model.position_embedding = PositionEmbedding::kRotary;
  model.max_positions = 0;
  model.tied_embeddings = false;
  return model;
}

Model bert() {
  Model model = gpt();
  model.causal = false;
  model.embedding_norm = true;
  model.token_types = 2;
  model.pooler = model.mlm_head = model.nsp_head = true;
  return model;
}

LocalShape shape_of(const Model& model, std::int64_t tp = 1) {
  LocalShape shape;
  shape.tp = tp;
  shape.batch = 2;
  shape.seq_len = 128;
  shape.padded_vocab = padded_vocabulary(model.vocab_size, 1, tp);
  shape.traits.flash_attention = false;
  return shape;
}

std::int64_t linear(std::int64_t in, std::int64_t out, bool bias) {
  return in * out + (bias ? out : 0);
}

/// Shoeybi et al. 2019, table 2, with grouped heads, gated MLPs and BERT's heads.
std::int64_t parameters(const Model& m) {
  const std::int64_t h = m.hidden_size, norm = m.norm_bias ? 2 * h : h;
  const std::int64_t query = m.num_heads * m.head_dim, keys = 2 * m.num_kv_heads * m.head_dim;
  const std::int64_t layer = linear(h, query + keys, m.qkv_bias) + linear(query, h, m.linear_bias) +
                             linear(h, (m.gated_mlp ? 2 : 1) * m.ffn_hidden_size, m.linear_bias) +
                             linear(m.ffn_hidden_size, h, m.linear_bias) + 2 * norm;
  std::int64_t sum = (m.vocab_size + m.max_positions + m.token_types) * h + m.num_layers * layer;
  if (m.embedding_norm) sum += norm;
  if (m.final_norm) sum += norm;
  if (!m.tied_embeddings) sum += m.vocab_size * h;
  if (m.pooler) sum += linear(h, h, true);
  if (m.mlm_head) sum += linear(h, h, true) + norm + m.vocab_size;
  if (m.nsp_head) sum += linear(h, 2, true);
  return sum;
}

/// Narayanan et al. 2021, eq. 3, generalised alike; the heads of BERT's sentences see one token.
double forward_flops(const Model& m, std::int64_t seq_len) {
  const auto s = static_cast<double>(seq_len), h = static_cast<double>(m.hidden_size);
  const auto query = static_cast<double>(m.num_heads * m.head_dim);
  const auto keys = static_cast<double>(2 * m.num_kv_heads * m.head_dim);
  const double mlp = (m.gated_mlp ? 3 : 2) * h * static_cast<double>(m.ffn_hidden_size);
  const double layer = s * (h * (query + keys) + query * h + 2 * s * query + mlp);
  double head = s * h * static_cast<double>(m.vocab_size);
  if (m.mlm_head) head += s * h * h;
  if (m.pooler) head += h * h;
  if (m.nsp_head) head += h * 2;
  return 2 * (static_cast<double>(m.num_layers) * layer + head);
}

double flops(const std::vector<KernelCall>& calls) {
  double sum = 0;
  for (const auto& [kernel, operands, arguments, needs_index, chained] : calls)
    if (info(kernel.kind).family != KernelFamily::kMemoryBound) sum += flops_of(kernel).value();
  return sum;
}

double forward_flops(const OperatorGraph& graph) {
  double sum = 0;
  for (const Operator& op : graph.operators) sum += flops(op.forward);
  return sum;
}

double backward_flops(const OperatorGraph& graph) {
  double sum = 0;
  for (const Operator& op : graph.operators) sum += flops(op.backward) + flops(op.wgrad);
  return sum;
}

TEST(ModelParts, ParametersAreThoseOfTheClosedForm) {
  for (const Model& model : {gpt(), llama(), bert()})
    EXPECT_EQ(count_parameters(model).total, parameters(model));
}

TEST(ModelParts, ProductsAreThoseOfTheClosedForm) {
  for (const Model& model : {gpt(), llama(), bert()})
    EXPECT_EQ(forward_flops_per_sequence(model, 128).value(), forward_flops(model, 128));
}

// Unfused attention computes all scores, as the model count does.
TEST(ModelParts, UnfusedAttentionTakesTheSameProducts) {
  const Model model = gpt();
  const LocalShape shape = shape_of(model);
  EXPECT_EQ(3 * forward_flops(layer_graph(model, shape)) + forward_flops(head_graph(model, shape)),
            2 * forward_flops(model, 128));
}

TEST(ModelParts, LayersOfSeveralKindsTakeTurns) {
  Model model = gpt();
  model.num_layers = 7;
  model.layer_runs = {{.count = 2}, {.count = 1, .ffn_hidden_size = 512}};
  const std::vector<std::uint32_t> order = {0, 1, 1, 2, 1, 1, 2, 1, 3};
  EXPECT_EQ(parts_of(model).in_order(), order);
  const std::int64_t narrower = 2 * 512 * model.hidden_size + 512;
  EXPECT_EQ(count_parameters(model).total, parameters(model) - 2 * narrower);
  model.layer_runs = {{.count = 1, .mlp = false}, {.count = 1, .attention = false}};
  model.num_layers = 6;
  Model whole = model;
  whole.layer_runs.clear();
  whole.num_layers = 3;
  EXPECT_EQ(count_parameters(model).total, parameters(whole));
}

TEST(Operators, BackwardTakesTwiceTheProductsOfForward) {
  for (const Model& model : {gpt(), llama(), bert()})
    for (const OperatorGraph& graph :
         {layer_graph(model, shape_of(model)), head_graph(model, shape_of(model))})
      EXPECT_DOUBLE_EQ(backward_flops(graph), 2 * forward_flops(graph));
}

TEST(Operators, TensorParallelRanksShareTheProductsOfALayer) {
  const Model model = gpt();
  EXPECT_DOUBLE_EQ(4 * forward_flops(layer_graph(model, shape_of(model, 4))),
                   forward_flops(layer_graph(model, shape_of(model, 1))));
}

// Fewer key heads than ranks: each rank holds one whole head.
// Megatron-Core shards the projection evenly, and all-gathers its output.
TEST(Operators, FewerKeyHeadsThanRanksAreShardedEvenly) {
  const Model model = llama();  // 8 heads, 2 key heads of 32
  const OperatorGraph layer = layer_graph(model, shape_of(model, 4));
  const auto qkv = std::find_if(layer.operators.begin(), layer.operators.end(),
                                [](const Operator& op) { return op.name == "attention.qkv"; });
  EXPECT_EQ(qkv->forward.front().kernel.dims[1], (8 + 2 * 2) * 32 / 4);
}

TEST(Operators, EveryTensorIsMadeBeforeItIsRead) {
  for (const Model& model : {gpt(), llama(), bert()})
    for (const bool flash : {false, true}) {
      LocalShape shape = shape_of(model, 2);
      shape.traits.flash_attention = flash;
      shape.sequence_parallel = true;
      for (const OperatorGraph& graph :
           {embedding_graph(model, shape), layer_graph(model, shape), head_graph(model, shape)}) {
        std::vector<bool> made(graph.tensors.size(), false);
        if (graph.input != kNoTensor) made[graph.input] = true;
        for (const Operator& op : graph.operators) {
          for (const TensorId t : op.inputs) EXPECT_TRUE(made[t]) << graph.name << " " << op.name;
          for (const TensorId t : op.outputs) made[t] = true;
          if (op.full != kNoTensor) made[op.full] = true;
          for (const TensorId t : op.saved) EXPECT_TRUE(made[t]) << graph.name << " " << op.name;
        }
        EXPECT_TRUE(graph.output == kNoTensor || made[graph.output]);
      }
    }
}

TEST(Operators, DropoutBelongsToModelsWithLayerNorm) {
  EXPECT_TRUE(has_hidden_dropout(gpt()));
  EXPECT_FALSE(has_hidden_dropout(llama()));
}

}  // namespace
}  // namespace stepcast
