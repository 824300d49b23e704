// Layers that read more than one sequence, against counts worked out by hand.
#include "sim/model/layers/sequences.h"

#include <gtest/gtest.h>

#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

Model wide(std::int64_t hidden, std::int64_t heads) {
  Model model;
  model.num_layers = 6;
  model.hidden_size = hidden;
  model.num_heads = model.num_kv_heads = heads;
  model.head_dim = hidden / heads;
  model.ffn_hidden_size = 4 * hidden;
  return model;
}

LocalShape shape_of(std::int64_t tokens) {
  LocalShape shape;
  shape.batch = 2;
  shape.seq_len = tokens;
  shape.dtype = Dtype::kFp16;
  return shape;
}

double products(const OperatorGraph& graph, std::vector<KernelCall> Operator::*calls) {
  double sum = 0;
  for (const Operator& op : graph.operators)
    for (const KernelCall& call : op.*calls)
      if (info(call.kernel.kind).family != KernelFamily::kMemoryBound)
        sum += flops_of(call.kernel).value();
  return sum;
}

/// Returns one layer with cross-attention to `asked` encoder tokens, or without it if that is 0.
OperatorGraph layer(const Model& model, const LocalShape& shape, std::int64_t asked,
                    bool unbiased_keys = false) {
  GraphBuilder graph("layer", model, shape);
  LayerForm form{.unbiased_keys = unbiased_keys};
  if (asked > 0)
    form.asks = {.tensor = graph.activation("encoder", shape.batch * asked * model.hidden_size),
                 .tokens = asked,
                 .width = model.hidden_size};
  const auto output = add_layer(graph, graph.begin_with_input(), form);
  return std::move(graph).finish(output);
}

// Queries and results of S tokens, keys and values of A: 2 (2 S + 2 A) H^2, and 4 S A H for scores
// and values.
TEST(CrossAttention, CostsWhatItsLengthsSay) {
  const Model model = wide(64, 4);
  for (const bool fused : {true, false}) {
    LocalShape shape = shape_of(16);
    shape.traits.flash_attention = fused;
    const double more = products(layer(model, shape, 24), &Operator::forward) -
                        products(layer(model, shape, 0), &Operator::forward);
    EXPECT_EQ(more, 2 * (2.0 * (2 * 16 + 2 * 24) * 64 * 64 + 4.0 * 16 * 24 * 64));
  }
}

TEST(CrossAttention, BackwardTakesTwiceTheProductsOfForward) {
  LocalShape shape = shape_of(16);
  shape.traits.flash_attention = false;
  for (const bool unbiased_keys : {false, true}) {
    const OperatorGraph graph = layer(wide(64, 4), shape, 24, unbiased_keys);
    EXPECT_EQ(products(graph, &Operator::backward) + products(graph, &Operator::wgrad),
              2 * products(graph, &Operator::forward));
  }
}

// Each layer of Transformer-XL: 3 H^2 for queries, keys and values, H^2 for their result and H^2
// for distances; two vectors of all heads.
TEST(RelativeAttention, HasAProjectionOfDistancesAndTwoVectors) {
  Model model = wide(512, 8);
  model.qkv_bias = false;
  const LocalShape shape = shape_of(16);
  GraphBuilder builder("layer", model, shape);
  const auto output = add_relative_attention(builder, builder.begin_with_input(), {.memory = 16});
  const OperatorGraph graph = std::move(builder).finish(output);
  EXPECT_EQ(graph.parameters(WeightHome::kGraph), 5 * 512 * 512 + 2 * 512);
  // Each of two sequences projects Q, K and V for 32 tokens, memory included, and the output for
  // 16. Content scores, position scores and values take 2 x 16 x 32 x 512 FLOPs each. Relative
  // positions are projected once for both sequences.
  const double rows = 2.0 * (2 * 32 * 3 + 2 * 16 + 32) * 512 * 512;
  EXPECT_EQ(products(graph, &Operator::forward), rows + 2 * 3 * 2.0 * 16 * 32 * 512);
  EXPECT_EQ(products(graph, &Operator::backward) + products(graph, &Operator::wgrad),
            2 * products(graph, &Operator::forward));
}

}  // namespace
}  // namespace stepcast
