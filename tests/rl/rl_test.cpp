#include <gtest/gtest.h>

#include <numeric>

#include "sim/rl/rl_prediction.h"
#include "sim/rl/rl_search.h"

namespace stepcast {
namespace {

constexpr const char* kGrpo = R"({"model": "qwen2.5-1.5b", "topology": "dgx-h100", "num_gpus": 8,
  "stack": "transformers",
  "plan": {"tp": 1, "pp": 1, "dp": 8, "zero_stage": 3, "recompute": "full"},
  "rl": {"prompts": 128, "samples_per_prompt": 8, "minibatches": 2, "token_budget": 8192,
         "prompt_lengths": {"mean": 100}, "response_lengths": {"mean": 600, "max": 4096}}})";

RlScenario grpo(const std::vector<std::string>& changes = {}) {
  return load_rl_scenario(kGrpo, Library{STEPCAST_SOURCE_DIR}, changes);
}

RlPrediction predicted(const std::vector<std::string>& changes = {}) {
  const RlScenario scenario = grpo(changes);
  return finish_prediction(scenario, rl_work(scenario));
}

TEST(Rl, AColocatedStepIsTheSumOfItsPhases) {
  const RlPrediction step = predicted({"rl.reward_time=3s", "rl.reference=true", "rl.steps=100"});
  const ByPhase<Seconds>& phases = step.expected.phases;
  EXPECT_NEAR(std::accumulate(phases.begin(), phases.end(), Seconds(0)).value(),
              step.report.expected_step_time.value(), 1e-9);
  EXPECT_EQ(phases[kReward], Seconds(3));
  EXPECT_GE(phases[kReferencePass], phases[kLogProbs]);
  // With recomputation, the update does the work of four forward passes.
  EXPECT_NEAR(phases[kUpdatePass] / phases[kLogProbs], 4, 1.5);
  EXPECT_NEAR(step.report.run->time / step.report.expected_step_time, 100, 5);
}

TEST(Rl, APoolOneStepAheadHidesTheShorterSide) {
  const std::vector<std::string> pool = {"rl.generation.gpus=4", "plan.dp=4"};
  std::vector<std::string> ahead = pool;
  ahead.emplace_back("rl.staleness=1");
  const RlPrediction step = predicted(ahead);
  const ByPhase<Seconds>& phases = step.expected.phases;
  EXPECT_NEAR((predicted(pool).expected.step_time - step.expected.step_time).value(),
              std::min(phases[kGeneration], phases[kLogProbs] + phases[kUpdatePass]).value(), 1e-9);
}

TEST(Rl, SettingsChangeOnlyTheirPhases) {
  const ByPhase<Seconds> usual = predicted().simulated;
  const ByPhase<Seconds> eager = predicted({"rl.generation.cuda_graphs=false"}).simulated;
  EXPECT_GT(eager[kGeneration], usual[kGeneration] * 1.3);
  EXPECT_EQ(eager[kUpdatePass], usual[kUpdatePass]);
  const ByPhase<Seconds> twice = predicted({"rl.epochs=2"}).simulated;
  // The batch, padded to 4,196 tokens, is distributed only once.
  const RlCosts costs = shipped_rl_costs();
  EXPECT_NEAR((usual[kUpdatePass] * 2.0 - twice[kUpdatePass]).value(),
              costs.pass + costs.pass_token * 1024 * 4196, 1e-9);
  EXPECT_EQ(twice[kGeneration], usual[kGeneration]);
}

TEST(Rl, TheOtherLengthsAreOrdinaryPredictions) {
  const std::vector<StepAtLength> others = predict_rl(grpo()).other_lengths;
  ASSERT_EQ(others.size(), 2u);
  EXPECT_EQ(others[1].step_time, predicted({"rl.response_lengths.mean=1200"}).expected.step_time);
}

TEST(Rl, OffloadFreesMemoryForGeneration) {
  EXPECT_LT(predicted({"rl.offload=true"}).memory.phases[kGeneration],
            predicted().memory.phases[kGeneration]);
  EXPECT_TRUE(predicted({"rl.generation.gpu_memory_utilization=0.05"}).memory.cache_is_too_small);
  EXPECT_EQ(predicted({"rl.generation.gpu_memory_utilization=1"}).memory.fit, Fit::kDoesNotFit);
}

TEST(Rl, AMeasuredRunCorrectsItsSlowPhaseAndNarrowsTheInterval) {
  RlScenario scenario = grpo();
  const ByPhase<Seconds> simulated = predicted().simulated;
  const RlEstimate before = estimate_step(scenario, simulated);
  scenario.rl.measured = {.step_time = before.step_time + simulated[kGeneration],
                          .weight_sync = simulated[kWeightSync],
                          .generation = simulated[kGeneration] * 2.0,
                          .log_probs = simulated[kLogProbs],
                          .update = simulated[kUpdatePass]};
  scenario.rl.observations = {observation_of(scenario, simulated)};
  const RlEstimate after = estimate_step(scenario, simulated);
  EXPECT_NEAR(after.phases[kGeneration] / simulated[kGeneration], 2, 0.1);
  EXPECT_NEAR(after.phases[kUpdatePass] / simulated[kUpdatePass], 1, 1e-6);
  EXPECT_LT(after.sigma, before.sigma / 2);
  scenario.rl.observations.front().model = "another";
  EXPECT_EQ(estimate_step(scenario, simulated).step_time, before.step_time);
}

TEST(Rl, TheSearchKeepsWhatAffectsLearning) {
  const RlScenario asked = grpo({"rl.generation.tp=2", "rl.generation.cuda_graphs=false"});
  const std::vector<RlChoice> choices = search_rl(asked, {.plans = 2});
  ASSERT_FALSE(choices.empty());
  EXPECT_LT(choices.front().step_time, predict_rl(asked).expected.step_time);
  const RlScenario saved = grpo(changes_to(choices.front().scenario));
  EXPECT_EQ(predict_rl(saved).expected.step_time, choices.front().step_time);
  EXPECT_EQ(predict_rl(saved).memory.fit, Fit::kFits);
  const RlSettings& rl = choices.front().scenario.rl;
  EXPECT_EQ(std::tuple(rl.prompts, rl.samples_per_prompt, rl.minibatches, rl.responses.max),
            std::tuple(128, 8, 2, 4096));
}

TEST(Rl, WhatIsOutsideTheScopeIsRefusedByName) {
  for (const auto& [change, words] :
       {std::pair("rl.algorithm=ppo", "critic"), std::pair("rl.staleness=2", "staleness"),
        std::pair("model=qwen3-next-80b-a3b", "hybrid attention"),
        std::pair("rl.generation.tp=3", "rl.generation.tp"),
        std::pair("rl.response_lengths.mean=5000", "max")})
    try {
      predicted({change});
      ADD_FAILURE() << change << " is predicted";
    } catch (const Error& error) {
      EXPECT_NE(std::string(error.what()).find(words), std::string::npos) << error.what();
    }
}

}  // namespace
}  // namespace stepcast
