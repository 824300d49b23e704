// Multi-token prediction modules run on the last stage, with the output matrix, and share the first
// stage's token embedding.
#include <gtest/gtest.h>

#include "sim/lowering/lower.h"
#include "sim/program/verify.h"

namespace stepcast {
namespace {

Job job_with(std::int64_t predictions) {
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
  Plan plan;
  plan.pp = 2;
  Training training;
  training.global_batch_size = 2;
  training.seq_len = 8;
  Traits traits;
  traits.flash_attention = true;
  return lower(model, plan, training, traits, {});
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

TEST(FurtherPredictions, AreTimedOnly) {
  EXPECT_NE(job_with(1).programs.back().timing_only.find("set mtp_num_layers"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
