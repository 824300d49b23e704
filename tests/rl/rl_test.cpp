#include <gtest/gtest.h>

#include <limits>
#include <numeric>
#include <utility>

#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/apps/rl/rl/rl_search.h"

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
  EXPECT_NEAR(step.report.run->time / step.report.expected_step_time, 100, 5);
}

// The layers have 85 % of this model's GEMM work. PyTorch stops recomputing a layer before its last
// GEMM, which is 29 % of it, so recomputation costs 0.85 x 0.71 = 0.6 forward passes.
TEST(Rl, RecomputationLengthensOnlyTheUpdate) {
  const TrainerTimes with = rl_work(grpo()).trainer;
  const TrainerTimes without = rl_work(grpo({"plan.recompute=none"})).trainer;
  EXPECT_EQ(with.forward, without.forward);
  EXPECT_NEAR((with.update - without.update) / with.forward, 0.6, 0.06);
}

// ZeRO-1 all-gathers the weights once for each update, wherever the plan places that all-gather.
TEST(Rl, LogProbabilitiesDoNotGatherUpdatedWeights) {
  std::vector<std::string> changes = {"stack=megatron-core", "plan.zero_stage=1",
                                      "plan.overlap_grad_reduce=true"};
  const Seconds plain = rl_work(grpo(changes)).trainer.forward;
  changes.emplace_back("plan.overlap_param_gather=true");
  EXPECT_EQ(rl_work(grpo(changes)).trainer.forward, plain);
}

TEST(Rl, InterleavedPipelinesTakeLayoutsAndLargeGroups) {
  // Without interleaving, the 22 layers do not split evenly into 4 stages.
  EXPECT_NO_THROW(
      predicted({"stack=megatron-core", "model.num_layers=22", "plan.zero_stage=1", "plan.dp=2",
                 "plan.pp=4", "plan.schedule=interleaved", "plan.virtual_stages=2",
                 "plan.embedding_as_layer=true", "plan.loss_as_layer=true"}));
  // An update has 128 sequences of 700 tokens, or 12 microbatches: more than a group, unlike 2 *
  // pp.
  EXPECT_NO_THROW(predicted({"stack=megatron-core", "plan.zero_stage=1", "plan.dp=4", "plan.pp=2",
                             "plan.schedule=interleaved", "plan.virtual_stages=2",
                             "plan.microbatch_group_size=6"}));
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
  const ByPhase<Seconds> thrice = predicted({"rl.epochs=3"}).simulated;
  // Each epoch adds the same time, which is less than the first: the batch is distributed once.
  const Seconds epoch = twice[kUpdatePass] - usual[kUpdatePass];
  EXPECT_NEAR((thrice[kUpdatePass] - twice[kUpdatePass]) / epoch, 1, 1e-9);
  EXPECT_LT(epoch, usual[kUpdatePass]);
  EXPECT_GT(epoch, usual[kUpdatePass] / 2.0);
  EXPECT_EQ(twice[kLogProbs], usual[kLogProbs]);
  EXPECT_EQ(twice[kGeneration], usual[kGeneration]);
}

// A replica has 60 sequences of 700 tokens in each of 2 minibatches, and 10 of them fill a budget.
TEST(Rl, PaddingDoesNotCountAgainstTheTokenBudget) {
  const RlScenario padded = grpo({"rl.padded=true", "rl.prompts=120", "rl.token_budget=7000"});
  EXPECT_EQ(rl_work(padded).trainer.update_microbatches, 12);
}

// A replica's 60 sequences of 2,048 tokens fill exactly 15 budgets in each of 2 minibatches.
TEST(Rl, FullMicrobatchesAreNotRoundedUp) {
  const RlScenario full =
      grpo({"rl.prompts=120", R"(rl.response_lengths={"mean": 1948, "max": 1948})"});
  EXPECT_EQ(rl_work(full).trainer.update_microbatches, 30);
}

// The model has 1.544 B parameters, of which 151,936 x 1,536 are its tied embedding.
TEST(Rl, AnFp8EngineKeepsItsEmbeddingIn16Bits) {
  const Bytes weights = rl_work(grpo({"rl.generation.fp8=true"})).rollout.decoder().weights();
  EXPECT_NEAR(static_cast<double>(weights.value()), 1.544e9 + 151936.0 * 1536, 1e6);
}

TEST(Rl, TheStepsReplaceAnyOtherLengthOfTheRun) {
  EXPECT_EQ(predicted({"rl.steps=10", "run.tokens=1e9"}).report.run->steps, 10);
}

TEST(Rl, TheEngineLeavesSpaceForTheTrainersContext) {
  RlScenario scenario = grpo();
  scenario.trainer.stack.context_memory = Bytes(std::int64_t{8} << 30);
  EXPECT_FALSE(search_rl(scenario, {.plans = 1}).empty());
}

TEST(Rl, TheOtherLengthsAreOrdinaryPredictions) {
  const std::vector<StepAtLength> others = predict_rl(grpo()).other_lengths;
  ASSERT_EQ(others.size(), 2u);
  EXPECT_EQ(others[1].step_time, predicted({"rl.response_lengths.mean=1200"}).expected.step_time);
}

TEST(Rl, OffloadFreesMemoryForGeneration) {
  EXPECT_LT(predicted({"rl.offload=true"}).memory.phases[kGeneration],
            predicted().memory.phases[kGeneration]);
  EXPECT_TRUE(predicted({"rl.generation.gpu_memory_utilization=0.03"}).memory.cache_is_too_small);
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

// Saved scenarios contain these strings. If they changed, a stored run would no longer count as a
// repeat of its own settings.
TEST(Rl, TheSettingsOfAMeasuredRunKeepTheirStoredForm) {
  const RlScenario scenario =
      grpo({"rl.generation.gpus=4", "plan.dp=4", "rl.generation.cuda_graphs=false"});
  EXPECT_EQ(engine_settings_key(scenario),
            "4 engines of tp 1, gpu_memory_utilization 0.6, no CUDA graphs, on 4 separate GPUs");
  EXPECT_EQ(trainer_settings_key(scenario),
            "transformers, tp 1, pp 1, dp 4, token_budget 8192, zero_stage 3, recompute full");
}

TEST(Rl, TheSearchKeepsWhatAffectsLearning) {
  const RlScenario asked = grpo({"rl.generation.tp=2", "rl.generation.cuda_graphs=false"});
  const std::vector<RlChoice> choices = search_rl(asked, {.plans = 2});
  ASSERT_FALSE(choices.empty());
  const RlScenario saved = grpo(changes_to(choices.front().scenario));
  EXPECT_EQ(predict_rl(saved).expected.step_time, choices.front().step_time);
  EXPECT_EQ(predict_rl(saved).memory.fit, Fit::kFits);
  const RlSettings& rl = choices.front().scenario.rl;
  EXPECT_EQ(std::tuple(rl.prompts, rl.samples_per_prompt, rl.minibatches, rl.responses.max),
            std::tuple(128, 8, 2, 4096));
}

/// Returns every list that has one change from each of the `axes`.
std::vector<std::vector<std::string>> grid_of(const std::vector<std::vector<std::string>>& axes) {
  std::vector<std::vector<std::string>> grid(1);
  for (const std::vector<std::string>& axis : axes)
    for (const std::vector<std::string>& point : std::exchange(grid, {}))
      for (const std::string& change : axis) grid.emplace_back(point).push_back(change);
  return grid;
}

TEST(Rl, TheSearchFindsTheBestOfAFullGrid) {
  const auto trainers = grid_of(
      {{"plan.cp=1", R"(plan={"dp": 4, "cp": 2, "cp_exchange": "ulysses", "zero_stage": 3})"},
       {"plan.defer_grad_sync=false"},
       {"plan.recompute=none", "plan.recompute=full"},
       {"rl.token_budget=6144", "rl.token_budget=10240", "rl.token_budget=20480"}});
  const auto engines = grid_of(
      {{"rl.generation.tp=1", "rl.generation.tp=2", "rl.generation.tp=4"},
       {"rl.generation.gpu_memory_utilization=0.3", "rl.generation.gpu_memory_utilization=0.8"}});
  // The trainer and the engines are simulated separately, so each is simulated once.
  std::vector<std::pair<RlScenario, RlWork>> of_engines;
  for (const std::vector<std::string>& changes : engines) {
    const RlScenario scenario = grpo(changes);
    of_engines.emplace_back(scenario, rl_work(scenario));
  }
  Seconds best(std::numeric_limits<double>::infinity());
  for (const std::vector<std::string>& changes : trainers) {
    RlScenario scenario = grpo(changes);
    const RlWork of_trainer = rl_work(scenario);
    for (const auto& [engine, of_engine] : of_engines)
      for (const bool offload : {false, true}) {
        scenario.rl.engine = engine.rl.engine;
        scenario.rl.offload = offload;
        const RlWork work{of_trainer.lengths, of_engine.rollout, of_trainer.memory,
                          of_trainer.trainer};
        if (rl_memory(scenario, work.rollout.decoder(), work.memory).fit != Fit::kFits) continue;
        const ByPhase<Seconds> phases = phase_times(scenario, work, scenario.rl.costs);
        best = std::min(best, estimate_step(scenario, phases).step_time);
      }
  }
  const std::vector<RlChoice> choices =
      search_rl(grpo({"rl.generation.cuda_graphs=false"}), {.plans = 2});
  ASSERT_FALSE(choices.empty());
  // The grid has the search's settings, so neither is better.
  EXPECT_NEAR(choices.front().step_time / best, 1, 1e-3);
}

TEST(Rl, WhatIsOutsideTheScopeIsRefusedByName) {
  for (const auto& [change, words] :
       {std::pair("rl.algorithm=ppo", "critic"), std::pair("rl.staleness=2", "staleness"),
        std::pair("model=deepseek-v3.2", "sparse attention"),
        std::pair("rl.algorithm=gpro", "did you mean"),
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
