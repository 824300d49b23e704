// Multi-token prediction modules run on the last stage, with the output matrix, and share the first
// stage's token embedding.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/compute/dims.h"
#include "sim/lowering/lower.h"
#include "sim/model/operators.h"
#include "sim/program/verify.h"

namespace stepcast {
namespace {

Model predicting_model(std::int64_t predictions) {
  Model model;
  model.name = "tiny";
  model.num_layers = 4;
  model.hidden_size = 16;
  model.num_heads = model.num_kv_heads = 4;
  model.head_dim = 4;
  model.ffn_hidden_size = 32;
  model.vocab_size = 20;
  model.norm = Norm::kRmsNorm;
  model.position_embedding = PositionEmbedding::kRotary;
  model.linear_bias = model.qkv_bias = model.norm_bias = model.tied_embeddings = false;
  model.more_predictions = predictions;
  return model;
}

Job predicting_job(const Model& model, std::int64_t tp = 1, bool sequence_parallel = false) {
  Plan plan;
  plan.pp = 2;
  plan.tp = tp;
  plan.sequence_parallel = sequence_parallel;
  Training training;
  training.global_batch_size = 2;
  training.seq_len = 8;
  Traits traits;
  traits.flash_attention = true;
  return lower(model, plan, training, traits, {});
}

Job job_with(std::int64_t predictions) { return predicting_job(predicting_model(predictions)); }

/// Returns the first forward kernel of the operator `name`.
Kernel forward_kernel_of(const OperatorGraph& graph, const std::string& name) {
  const auto op = std::ranges::find(graph.operators, name, &Operator::name);
  return op == graph.operators.end() ? Kernel{} : op->forward.front().kernel;
}

LocalShape predicting_shape(std::int64_t tp) {
  LocalShape shape{.seq_len = 8, .padded_vocab = 20};
  shape.tp = tp;
  shape.traits.flash_attention = true;
  return shape;
}

int sums_of_embedding(const Job& job) {
  int count = 0;
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops)
        if (const auto* collective = std::get_if<Collective>(&op.what))
          count += collective->channel == Channel::kEmbedding;
  return count;
}

int losses(const Program& program) {
  int count = 0;
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops)
      if (const auto* compute = std::get_if<Compute>(&op.what))
        count += compute->kernel.kind == KernelKind::kCrossEntropyForward;
  return count;
}

TEST(FurtherPredictions, AddTheirGradientOfTheWordEmbeddingToThatOfTheFirstStage) {
  EXPECT_EQ(sums_of_embedding(job_with(0)), 0);
  const Job job = job_with(1);
  EXPECT_EQ(verify(job), std::vector<std::string>{});
  EXPECT_EQ(sums_of_embedding(job), 2);  // one of each stage
}

TEST(FurtherPredictions, HaveALossEach) {
  for (const int predictions : {0, 1, 2}) {
    const Job job = job_with(predictions);
    EXPECT_EQ(losses(job.programs.front()), 0);
    EXPECT_EQ(losses(job.programs.back()), 1 + predictions);
  }
}

// eh_proj is column-parallel: each of two ranks multiplies all 8 tokens by 16 / 2 rows of 2 * 16.
TEST(FurtherPredictions, ShardTheirProjection) {
  const Model model = predicting_model(1);
  EXPECT_EQ(forward_kernel_of(head_graph(model, predicting_shape(2)), "mtp0.projection").dims,
            (KernelDims{8, 8, 32, 1}));
  for (const bool sequence_parallel : {false, true})
    EXPECT_EQ(verify(predicting_job(model, 2, sequence_parallel)), std::vector<std::string>{});
}

// Megatron-Core takes the last layer's specification, and the sliding window of layer 1, 2, ...
TEST(FurtherPredictions, HaveTheLastLayersMlpAndTheFirstLayersWindows) {
  Model model = predicting_model(2);
  model.experts.count = 4;
  model.experts.per_token = 1;
  model.experts.ffn_hidden_size = 8;
  model.layer_runs = {{.window = 4}, {.ffn_hidden_size = 48, .experts = false}};
  const OperatorGraph head = head_graph(model, predicting_shape(1));
  EXPECT_EQ(attention_dims(forward_kernel_of(head, "mtp0.attention.core")).window, 4);
  EXPECT_EQ(attention_dims(forward_kernel_of(head, "mtp1.attention.core")).window, 0);
  EXPECT_EQ(forward_kernel_of(head, "mtp0.mlp.up").dims, (KernelDims{8, 48, 16, 1}));
}

// linear_qkv has (4 + 2 * 1) heads of 4 rows, which 4 ranks shard evenly: 6 rows each, not 3 heads.
TEST(FurtherPredictions, ShardTheProjectionOfFewerKvHeadsThanRanksLikeOtherLayers) {
  Model model = predicting_model(1);
  model.num_kv_heads = 1;
  const LocalShape shape = predicting_shape(4);
  const KernelDims dims{8, 6, 16, 1};
  EXPECT_EQ(forward_kernel_of(layer_graph(model, shape, {}), "attention.qkv").dims, dims);
  EXPECT_EQ(forward_kernel_of(head_graph(model, shape), "mtp0.attention.qkv").dims, dims);
  EXPECT_EQ(verify(predicting_job(model, 4, true)), std::vector<std::string>{});
}

TEST(FurtherPredictions, AreTimedOnly) {
  EXPECT_NE(job_with(1).programs.back().timing_only.find("set mtp_num_layers"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
