// What frozen layers save: gradients, moments, activations and two thirds of their FLOPs, where
// nothing before them is trained.
#include <gtest/gtest.h>

#include "sim/plan/step_flops.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

const Library kLibrary = find_library();

Scenario fine_tuning(const std::string& frozen) {
  return parse_scenario(R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "megatron-core",
                            "plan": {"tp": 8},
                            "training": {"global_batch_size": 4, "seq_len": 8192)" +
                            frozen + "}}",
                        kLibrary);
}

Bytes held(const Job& job, BufferCategory category) {
  Bytes sum{0};
  for (const Buffer& buffer : job.programs.front().buffers)
    if (buffer.resident && buffer.category == category) sum += buffer.size;
  return sum;
}

std::int64_t count(const Job& job, KernelKind kind) {
  std::int64_t sum = 0;
  for (const Call& call : job.programs.front().calls)
    for (const Op& op : job.programs.front().blocks[call.block].ops)
      if (const auto* compute = std::get_if<Compute>(&op.what))
        sum += compute->kernel.kind == kind ? 1 : 0;
  return sum;
}

// The embedding (128,256 x 4,096, padded to 129,024 rows) and 24 of the 32 layers, with 218,112,000
// parameters each, are frozen. Each of eight ranks holds an eighth, except that the two norms of a
// layer are replicated.
TEST(FrozenLayers, HaveNoGradientsAndNoMoments) {
  const Job all = build_programs(fine_tuning(""));
  const Job rest = build_programs(fine_tuning(R"(, "frozen": {"embedding": true, "layers": 24})"));
  const std::int64_t frozen = 24 * ((218'112'000 - 8192) / 8 + 8192) + 129'024 * 4096 / 8;
  using enum BufferCategory;
  EXPECT_EQ(held(all, kParameters), held(rest, kParameters));
  EXPECT_EQ(held(all, kGradients) - held(rest, kGradients), Bytes(4 * frozen));
  EXPECT_EQ(held(all, kOptimizerState) - held(rest, kOptimizerState), Bytes(12 * frozen));
}

// Each of four microbatches runs four GEMMs in each of 32 layers, and one for the logits.
TEST(FrozenLayers, RunForwardAloneWhereNothingBeforeThemIsTrained) {
  using enum KernelKind;
  const Job all = build_programs(fine_tuning(""));
  const Job ends = build_programs(fine_tuning(R"(, "frozen": {"embedding": true, "layers": 24})"));
  const Job middle = build_programs(fine_tuning(R"(, "frozen": {"layers": 24})"));
  EXPECT_EQ(count(all, kGemmForward), 4 * (4 * 32 + 1));
  for (const Job* const job : {&ends, &middle}) {
    EXPECT_EQ(count(*job, kGemmForward), count(all, kGemmForward));
    EXPECT_EQ(count(*job, kGemmWgrad), 4 * (4 * 8 + 1));
  }
  EXPECT_EQ(count(ends, kGemmDgrad), 4 * (4 * 8 + 1));
  EXPECT_EQ(count(middle, kGemmDgrad), count(all, kGemmDgrad));
}

// A frozen layer keeps two thirds of its FLOPs if the embedding needs gradients, else one third.
TEST(FrozenLayers, CountForTheWorkThatTheyAre) {
  const auto flops = [](const std::string& frozen) {
    const Scenario scenario = fine_tuning(frozen);
    return step_flops(scenario.model, scenario.training).value();
  };
  const double all = flops("");
  Model fewer = load_model("llama3-8b", kLibrary);
  fewer.num_layers = 8;
  const double layers = all - training_flops(fewer, 8192, 4).value();
  EXPECT_NEAR(flops(R"(, "frozen": {"layers": 24})"), all - layers / 3, 1e-9 * all);
  EXPECT_NEAR(flops(R"(, "frozen": {"embedding": true, "layers": 24})"), all - 2 * layers / 3,
              1e-9 * all);
}

TEST(FrozenLayers, NeedLessMemoryForActivations) {
  const auto peak = [](const std::string& frozen) {
    const Scenario scenario = fine_tuning(frozen);
    return predict_memory(scenario, build_programs(scenario)).memory.front().peak.total;
  };
  const Bytes all = peak("");
  EXPECT_LT(peak(R"(, "frozen": {"embedding": true, "layers": 24})"), all / 2);
}

// The gradient of Llama 3.2 1B's tied matrix takes 2 x 2,048 x 128,256 FLOPs per token.
TEST(FrozenLayers, ATiedOutputMatrixIsFrozenWithTheEmbedding) {
  const Model tied = load_model("llama3.2-1b", kLibrary);
  const Flops all = step_flops(tied, fine_tuning("").training);
  const Flops rest = step_flops(tied, fine_tuning(R"(, "frozen": {"embedding": true})").training);
  EXPECT_NEAR((all - rest).value() / (4 * 8192), 2.0 * 2048 * 128'256, 1);
}

// The same holds if the model file freezes the embedding: 2 x 64 x 1,000 FLOPs per token.
TEST(FrozenLayers, ATiedOutputMatrixIsFrozenWithTheEmbeddingPart) {
  const auto flops = [](const std::string& frozen) {
    const std::string text = R"({"name": "m", "parts": {"words": {"frozen": )" + frozen + R"(,
        "kind": "embedding", "vocab_size": 1000, "hidden_size": 64}, "layers": {"from": "words",
        "kind": "transformer", "num_layers": 1, "hidden_size": 64, "num_heads": 4},
        "head": {"kind": "lm_head", "from": "layers"}}})";
    Problems problems;
    return step_flops(read_model(parse_json(text, "m.json").root(), problems),
                      fine_tuning("").training);
  };
  EXPECT_NEAR((flops("false") - flops("true")).value() / (4 * 8192), 2.0 * 64 * 1000, 1);
}

}  // namespace
}  // namespace stepcast
