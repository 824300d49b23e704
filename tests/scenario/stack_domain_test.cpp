#include "sim/scenario/stack_domain.h"

#include <gtest/gtest.h>

#include "sim/model/vision_tower.h"

namespace stepcast {
namespace {

/// Fitted on A100 in bf16, to plans of tp 8 and pp 4.
Scenario fitted_scenario() {
  Scenario scenario;
  scenario.topology.device.generation = "ampere";
  scenario.topology.node.gpus = 8;
  scenario.training.precision = Dtype::kBf16;
  scenario.plan.tp = 8;
  scenario.plan.pp = 4;
  scenario.stack.name = "mine";
  scenario.stack.grade = Grade::kFitted;
  scenario.stack.fitted_generations = {"ampere"};
  scenario.stack.fitted_precisions = {Dtype::kBf16};
  scenario.stack.fitted_plans = {{.tp = 8, .pp = 4}};
  scenario.stack.relative_sigma = 0.04;
  scenario.stack.unseen_plan_sigma = 0.1;
  return scenario;
}

TEST(StackDomain, PlansThatNoRunHadAreLessSure) {
  Scenario scenario = fitted_scenario();
  EXPECT_EQ(stack_sigma(scenario), 0.04);
  scenario.plan.pp = 2;
  EXPECT_EQ(stack_sigma(scenario), 0.1);
  EXPECT_EQ(stack_grade(scenario), Grade::kFitted);
  scenario.plan.tp = 16;
  EXPECT_EQ(stack_sigma(scenario), kTensorAcrossNodesSigma);
}

TEST(StackDomain, AnotherVendorsGpuIsNotOlder) {
  Scenario scenario = fitted_scenario();
  scenario.topology.device.generation = "hopper";
  for (const char* fitted : {"cdna3", "cpu"}) {
    scenario.stack.fitted_generations = {fitted};
    EXPECT_EQ(stack_sigma(scenario), kCarriedOverSigma) << fitted;
  }
}

TEST(StackDomain, OlderGpusRanTheSameSoftwareAndNewerOnesAnother) {
  Scenario scenario = fitted_scenario();
  scenario.topology.device.generation = "volta";
  EXPECT_EQ(stack_sigma(scenario), kEarlierGpuSigma);
  EXPECT_EQ(stack_grade(scenario), Grade::kTransferred);
  scenario.topology.device.generation = "hopper";
  EXPECT_EQ(stack_sigma(scenario), kCarriedOverSigma);
  EXPECT_NE(stack_warning(scenario), "");
}

// A run with much longer sequences than the stack was fitted to usually uses different software.
TEST(StackDomain, SequencesFarLongerThanThoseOfItsRunsAreLessSure) {
  Scenario scenario = fitted_scenario();
  scenario.stack.fitted_seq_len = 2048;
  scenario.training.seq_len = 4096;
  EXPECT_EQ(stack_sigma(scenario), 0.04);
  scenario.training.seq_len = 8192;
  EXPECT_EQ(stack_sigma(scenario), kCarriedOverSigma);
  EXPECT_EQ(stack_grade(scenario), Grade::kTransferred);
  EXPECT_NE(stack_warning(scenario).find("up to 2048 tokens, but this is bf16 on ampere with 8192"),
            std::string::npos);
}

TEST(StackDomain, TrainingOnImagesIsUncalibrated) {
  Scenario scenario = fitted_scenario();
  scenario.training.images = std::make_shared<const Images>(Images{.count = 1});
  EXPECT_NEAR(stack_sigma(scenario), 0.4518, 1e-4);  // 0.04 and 0.45 in quadrature
  EXPECT_EQ(stack_grade(scenario), Grade::kAssumed);
  EXPECT_NE(stack_warning(scenario).find("images"), std::string::npos);
  scenario.training.images = std::make_shared<const Images>(Images{.count = 0});
  EXPECT_EQ(stack_sigma(scenario), 0.04);
}

TEST(StackDomain, ANewerStackIsNamedWhereItWasFittedOnTheGpu) {
  const Library shipped{STEPCAST_SOURCE_DIR};
  Scenario scenario = fitted_scenario();
  EXPECT_EQ(newer_stack(scenario, shipped), "");
  scenario.software.newer = "megatron-core";
  EXPECT_EQ(newer_stack(scenario, shipped), "megatron-core");
  scenario.topology.device.generation = "volta";
  EXPECT_EQ(newer_stack(scenario, shipped), "");
  scenario.topology.device.generation = "ampere";
  scenario.published.source = "a run of 2021";
  EXPECT_EQ(newer_stack(scenario, shipped), "") << "it repeats that run";
}

}  // namespace
}  // namespace stepcast
