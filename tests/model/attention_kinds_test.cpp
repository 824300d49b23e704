// Tests the parameters and FLOPs of latent, sliding-window and chunked attention.
#include <gtest/gtest.h>

#include <set>

#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// DeepSeek-V3's attention on one rank of `tp`, and nothing else of a layer.
OperatorGraph deepseek_attention(std::int64_t tp) {
  Model model;
  model.num_layers = 61;
  model.hidden_size = 7168;
  model.num_heads = model.num_kv_heads = 128;
  model.latent_attention = {.query_rank = 1536,
                            .key_value_rank = 512,
                            .head_dim = 128,
                            .rotary_head_dim = 64,
                            .value_head_dim = 128};
  model.head_dim = 192;
  model.norm = Norm::kRmsNorm;
  model.position_embedding = PositionEmbedding::kRotary;
  model.linear_bias = model.qkv_bias = model.norm_bias = false;
  LocalShape shape;
  shape.tp = tp;
  shape.seq_len = 4096;
  return layer_graph(model, shape, {{.mlp = false}});
}

// 7168 * 1536 + 1536 + 1536 * 128 * 192 + 7168 * 576 + 512 + 512 * 128 * 256 + 128 * 128 * 7168,
// and the norm before it.
TEST(LatentAttention, HasTheParametersOfDeepSeekV3) {
  EXPECT_EQ(deepseek_attention(1).parameters(WeightHome::kGraph), 187'107'328 + 7168);
}

TEST(LatentAttention, SplitsHeadsAndNotWhatMakesLatentVectors) {
  const std::int64_t whole = 7168 * 1536 + 1536 + 7168 * 576 + 512 + 7168;
  EXPECT_EQ(deepseek_attention(8).parameters(WeightHome::kGraph),
            whole + (187'107'328 + 7168 - whole) / 8);
}

// Saved per token are the queries, keys, values, output and softmax statistic of 128 heads, and
// both latent vectors and the hidden state, each before and after its norm.
TEST(LatentAttention, KeepsQueriesKeysAndValuesOfAllHeads) {
  const OperatorGraph graph = deepseek_attention(1);
  std::set<TensorId> kept;
  for (const Operator& op : graph.operators) kept.insert(op.saved.begin(), op.saved.end());
  std::int64_t elements = 0;
  for (const TensorId tensor : kept) elements += graph.tensors[tensor].elements;
  EXPECT_EQ(elements / 4096,
            128 * (192 + 192 + 128) + 128 * 128 + 128 + 2 * (1536 + 512) + 2 * 7168);
}

Model llama() {
  Model model;
  model.num_layers = 2;
  model.hidden_size = 64;
  model.num_heads = model.num_kv_heads = 4;
  model.head_dim = 16;
  model.ffn_hidden_size = 128;
  model.vocab_size = 100;
  model.norm = Norm::kRmsNorm;
  model.position_embedding = PositionEmbedding::kRotary;
  model.linear_bias = model.qkv_bias = model.norm_bias = false;
  return model;
}

TEST(QkNorm, HasAWeightForEachFeatureOfAHeadOrOfAllHeads) {
  Model model = llama();
  const std::int64_t without = count_parameters(model).total;
  model.qk_norm = QkNorm::kPerHead;
  EXPECT_EQ(count_parameters(model).total, without + 2 * (16 + 16));
  model.qk_norm = QkNorm::kAllHeads;
  EXPECT_EQ(count_parameters(model).total, without + 2 * (64 + 64));
}

// Each of attention's two matmuls takes 2 * 64 FLOPs per token pair and layer. Full attention has
// 1000 * 1000 pairs, a sliding window 1000 * 100, and chunked attention 10 * 100 * 100.
TEST(Windows, HaveTheFlopsOfWhatIsSeen) {
  Model model = llama();
  const double all = forward_flops_per_sequence(model, 1000).value();
  const double saved = 2.0 * 2 * 2 * 64 * (1e6 - 1e5);
  model.layer_runs = {{.window = 100}};
  EXPECT_EQ(forward_flops_per_sequence(model, 1000).value(), all - saved);
  model.layer_runs = {{.chunk = 100}};
  EXPECT_EQ(forward_flops_per_sequence(model, 1000).value(), all - saved);
  model.layer_runs = {{.chunk = 1000}};
  EXPECT_EQ(forward_flops_per_sequence(model, 1000).value(), all);
}

}  // namespace
}  // namespace stepcast
