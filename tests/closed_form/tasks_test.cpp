// Steps of models with several tasks or towers: what is computed, held and sent.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/plan/step_flops.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

constexpr const char* kMerged = "live-reader-merged-dp2";
constexpr const char* kClip = "clip-vit-large-14-256xv100";

Scenario changed(const char* name, const std::vector<std::string>& changes = {}) {
  return load_changed_scenario(name, find_library(), changes);
}

void expect_refusal(const char* name, const std::vector<std::string>& changes,
                    const std::string& words) {
  try {
    changed(name, changes);
    ADD_FAILURE() << "accepted, and should say: " << words;
  } catch (const Error& error) {
    EXPECT_NE(std::string(error.what()).find(words), std::string::npos) << error.what();
  }
}

// Each of four layers of width h = 32 takes 24 s h^2 + 4 s^2 h FLOPs. Eight sequences of 32 tokens
// use a vocabulary of 256, and eight of 4 tokens a classifier with 4 classes.
TEST(TasksOfAStep, AreCountedByTheirOwnLengths) {
  const Scenario scenario = changed(kMerged);
  const auto trunk = [](double s) { return 4 * (24 * s * 32 * 32 + 4 * s * s * 32); };
  const double forward = trunk(32) + 2 * 32 * 32 * 256 + trunk(4) + 2 * 32 * 4;
  EXPECT_EQ(step_flops(scenario.model, scenario.training), Flops(3 * 8 * forward));
  const Report report = predict(scenario).report;
  EXPECT_NEAR(report.tokens_per_s * report.step_time.value(), 8 * 32 + 8 * 4, 1e-9);
}

TEST(TasksOfAStep, SendWhatIsAsLongAsTheirTextsInTheOrderDrawn) {
  Scenario scenario = changed(kMerged);
  scenario.plan = {.pp = 2, .micro_batch_size = 2};
  const Program first = build_programs(scenario).programs.front();
  std::vector<std::int64_t> tokens;
  for (const Call& call : first.calls)
    for (const Op& op : first.blocks[call.block].ops)
      if (const auto* const send = std::get_if<Send>(&op.what))
        tokens.push_back(send->size.value() / 4 / 32 / 2);
  EXPECT_FALSE(std::ranges::is_sorted(tokens));
  std::ranges::sort(tokens);
  EXPECT_EQ(tokens, (std::vector<std::int64_t>{4, 4, 4, 4, 32, 32, 32, 32}));
}

// In an all-reduce between two sites, each sends the size of the buffer. The task heads, a norm and
// a classifier, are not sent.
TEST(TasksOfAStep, AtSitesOfTheirOwnSendTheTrunkAlone) {
  const Scenario scenario = changed(kMerged);
  const std::int64_t trunk = count_parameters(scenario.model).total - 64 - (32 * 4 + 4);
  EXPECT_EQ(predict(scenario).report.sites.value_or(SitesReport{}).sent, Bytes(4 * trunk));
}

TEST(TasksOfAStep, SayWhatTheyLack) {
  expect_refusal(kMerged, {"training.seq_len=2"}, "raise it to seq_len = 4 of task topics");
  expect_refusal(kMerged, {"model=tiny-gpt"}, "needs a multi-task model");
  expect_refusal(kMerged, {"plan.between_sites.method=diloco"}, "local_sgd");
  expect_refusal(kMerged, {"plan.between_sites.own_tasks=false", "training.global_batch_size=24"},
                 "more than 1 % off the 18");
}

TEST(Towers, HoldTheirOwnPartsAndNoOthers) {
  const Job job = build_programs(
      changed(kClip, {"plan.pp=4", "plan.dp=64", R"(plan.towers={"text": 1, "vision": 3})"}));
  std::vector<std::pair<int, int>> layers;
  for (const Program& program : job.programs) {
    auto& [vision, text] = layers.emplace_back();
    for (const WeightTensor& weight : program.weights) {
      vision += weight.name.find("vision.attention.qkv.weight") != std::string::npos;
      text += weight.name.find("text.attention.qkv.weight") != std::string::npos;
    }
  }
  EXPECT_EQ(layers, (std::vector<std::pair<int, int>>{{8, 0}, {8, 0}, {8, 0}, {0, 12}}));
}

TEST(Towers, SayWhereTheModelCannotBeCut) {
  const auto expect = [](const std::string& towers, const std::string& words) {
    expect_refusal(kClip, {"plan.pp=4", "plan.dp=64", "plan.towers=" + towers}, words);
  };
  expect(R"({"vision": 2, "text": 2})", "split into 1 at most");
  expect(R"({"vision": 2, "text": 1, "pairs": 1})", "pipeline stage than the preceding tower");
  expect(R"({"vision": 2, "text": 1})", "has 3 stages, and must have pp = 4");
  expect(R"({"image": 4})", "it has pixels, vision, words, text, pairs");
  expect("[3, 1]", "1 stage or more");
}

}  // namespace
}  // namespace stepcast
