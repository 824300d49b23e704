// Layers with experts: parameters and FLOPs of published models, and the rows that experts take.
#include <gtest/gtest.h>

#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// Jiang et al. 2024 (Mixtral of Experts), table 1.
Model mixtral() {
  Model model;
  model.name = "Mixtral 8x7B";
  model.num_layers = 32;
  model.hidden_size = 4096;
  model.num_heads = 32;
  model.num_kv_heads = 8;
  model.head_dim = 128;
  model.ffn_hidden_size = 14336;
  model.vocab_size = 32000;
  model.norm = Norm::kRmsNorm;
  model.activation = Activation::kSwiglu;
  model.gated_mlp = true;
  model.linear_bias = model.qkv_bias = model.norm_bias = false;
  model.position_embedding = PositionEmbedding::kRotary;
  model.tied_embeddings = false;
  model.experts = {.count = 8, .per_token = 2, .ffn_hidden_size = 14336};
  return model;
}

LocalShape shape_of(const Model& model, std::int64_t seq_len) {
  LocalShape shape;
  shape.seq_len = seq_len;
  shape.padded_vocab = model.vocab_size;
  return shape;
}

const Operator& find(const OperatorGraph& graph, std::string_view name) {
  for (const Operator& op : graph.operators)
    if (op.name == name) return op;
  throw std::out_of_range(std::string(name));
}

TEST(Experts, ParametersOfMixtral) { EXPECT_EQ(count_parameters(mixtral()).total, 46'702'792'704); }

// Attention projections, router, two experts of three matrices, logits; attention over all tokens.
TEST(Experts, OnlyThoseOfATokenCount) {
  constexpr double kTokens = 4096, kHidden = 4096;
  const double layer = 2 * kTokens * kHidden * (4096 + 2 * 1024 + 4096 + 8 + 2 * 3 * 14336) +
                       4 * kTokens * kTokens * kHidden;
  EXPECT_DOUBLE_EQ(forward_flops_per_sequence(mixtral(), 4096).value(),
                   32 * layer + 2 * kTokens * kHidden * 32000);
}

// With top-2 routing over 8 experts, 100 tokens give each expert 25 rows. 99 tokens also need 25,
// but the padding rows do not count as model FLOPs.
TEST(Experts, EmptyRowsAreNoWorkOfTheModel) {
  const Model model = mixtral();
  for (const std::int64_t tokens : {100, 99}) {
    const OperatorGraph layer = layer_graph(model, shape_of(model, tokens));
    const Operator& up = find(layer, "mlp.experts.up");
    EXPECT_EQ(up.forward.front().kernel.dims, (KernelDims{25, 2 * 14336, 4096, 8}));
    EXPECT_DOUBLE_EQ(up.filled * 8 * 25, 2.0 * static_cast<double>(tokens));
  }
}

TEST(Experts, CapacityGivesEveryExpertMoreRows) {
  const Model model = mixtral();
  LocalShape shape = shape_of(model, 100);
  shape.experts.capacity_factor = 1.25;
  const OperatorGraph layer = layer_graph(model, shape);
  EXPECT_EQ(find(layer, "mlp.experts.up").forward.front().kernel.dims[0], 32);  // 31.25 rounded up
}

/// What the MLPs of the layers are: "d" dense, "e" experts.
std::string mlps(const Model& model) {
  const ModelParts parts = parts_of(model);
  std::string text;
  for (const std::uint32_t kind : parts.in_order()) {
    const OperatorGraph graph = parts.kinds[kind](shape_of(model, 16));
    if (graph.name != "layer") continue;
    bool experts = false;
    for (const Operator& op : graph.operators) experts |= op.name == "mlp.router";
    text += experts ? 'e' : 'd';
  }
  return text;
}

TEST(Experts, SomeLayersMayHaveNone) {
  Model model = mixtral();
  model.num_layers = 7;
  EXPECT_EQ(mlps(model), "eeeeeee");
  model.experts.dense_layers = 3;
  EXPECT_EQ(mlps(model), "dddeeee");
  model.experts.every = 2;
  EXPECT_EQ(mlps(model), "ddddede");
  model.experts.dense_layers = 0;
  EXPECT_EQ(mlps(model), "dededed");
  model.experts.dense_layers = 9;
  EXPECT_EQ(mlps(model), "ddddddd");
  model.experts.dense_layers = 0;
  model.layer_runs = {{.count = 3}, {.num_kv_heads = 4}};
  EXPECT_EQ(mlps(model), "dededed");
  EXPECT_EQ(layer_kinds(model).size(), 3u);  // every fourth layer has other heads, and experts
}

// Shared experts are an MLP that all tokens pass through.
TEST(Experts, SharedOnesAddTheirParameters) {
  Model model = mixtral();
  const std::int64_t without = count_parameters(model).total;
  model.experts.shared_ffn_hidden_size = 1024;
  EXPECT_EQ(count_parameters(model).total - without, 32LL * 3 * 4096 * 1024);
}

}  // namespace
}  // namespace stepcast
