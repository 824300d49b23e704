#include "sim/apps/choose/search/against.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/apps/choose/search/rates.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

/// Returns the time per token of `slower` over that of `faster`, after the hardware rate of `point`
/// has been changed in `slower`.
double ratio_at(const Scenario& slower, const Scenario& faster, const TurningPoint& point) {
  const auto rate = std::ranges::find(rates(), point.rate, &Rate::name);
  const auto time = [&](const Scenario& scenario, double factor) {
    return step_with(scenario, build_programs(scenario), *rate, factor) /
           static_cast<double>(scenario.training.global_batch_size);
  };
  return time(slower, *point.factor) / time(faster, point.of_both ? *point.factor : 1);
}

TEST(Against, EqualScenariosAreAtEveryTurningPoint) {
  const Scenario full = load_scenario("gpt-22b-8xa100-full", kShipped);
  const BreakEven even = find_break_even(full, full);
  ASSERT_FALSE(even.points.empty());
  for (const TurningPoint& point : even.points) EXPECT_EQ(point.factor, 1) << point.rate;
}

// Full recomputation takes longer than a selective one, on the same node.
TEST(Against, AtEachTurningPointBothTakeAsLong) {
  const Scenario selective = load_scenario("gpt-22b-8xa100-selective", kShipped);
  const Scenario full = load_scenario("gpt-22b-8xa100-full", kShipped);
  const BreakEven break_even = stepcast::find_break_even(full, selective);
  EXPECT_TRUE(break_even.other_is_faster);
  int found = 0;
  for (const TurningPoint& point : break_even.points) {
    EXPECT_TRUE(point.of_both) << point.rate;
    if (!point.factor) continue;
    ++found;
    EXPECT_NEAR(ratio_at(full, selective, point), 1, 2e-4) << point.rate;
  }
  EXPECT_TRUE(std::ranges::is_sorted(break_even.points, {}, &TurningPoint::sigmas));
  // To break even, the slower scenario's price must fall by the ratio of the two times.
  EXPECT_NEAR(break_even.even_at->value() / full.topology.price_per_gpu_hour.value(),
              break_even.faster_time / break_even.slower_time, 1e-9);
  EXPECT_EQ(found > 0,
            to_text(document_of(break_even_answer(full, selective, break_even), Detail::kUsual))
                    .find("Any one of these") != std::string::npos);
}

// The other GPU differs only in 20 % faster GEMMs, so the break-even point is that GEMM speedup.
TEST(Against, RatesOfAnotherGpuAreItsOwn) {
  Scenario scenario = load_scenario("gpt-22b-8xa100-selective", kShipped);
  // Duels compare expected times. Published runs correct those of the A100 by another 0.16 %, which
  // moves the factor by 0.004, so neither GPU may have published runs.
  scenario.topology.device.name = "one GPU";
  Scenario other = scenario;
  other.topology.device.name = "another GPU";
  other.stack.gemm_efficiency *= 1.2;
  const BreakEven break_even = stepcast::find_break_even(scenario, other);
  EXPECT_TRUE(break_even.other_is_faster);
  const auto products =
      std::ranges::find(break_even.points, "matrix products", &TurningPoint::rate);
  EXPECT_FALSE(products->of_both);
  ASSERT_TRUE(products->factor);
  EXPECT_NEAR(*products->factor, 1.2, 1e-3);
}

TEST(Against, TakesAPlanInWords) {
  const Scenario scenario = load_scenario("gpt-22b-8xa100-selective", kShipped);
  const Scenario other = opponent(scenario, "recompute full", kShipped);
  EXPECT_EQ(other.plan.recompute, Recompute::kFull);
  EXPECT_EQ(other.plan.tp, scenario.plan.tp);
  EXPECT_THROW(opponent(scenario, "tp many", kShipped), Error);
  EXPECT_EQ(opponent(scenario, "gpt-22b-8xa100-full", kShipped).name,
            load_scenario("gpt-22b-8xa100-full", kShipped).name);
}

TEST(Against, TheReplicasAndMinorOptionsFollowThePlan) {
  Scenario scenario = load_scenario("gpt-22b-8xa100-selective", kShipped);
  scenario.plan.overlap_grad_reduce = true;
  const Plan plan = opponent(scenario, "tp 4, micro_batch_size 1, zero_stage 3", kShipped).plan;
  EXPECT_EQ(plan.dp, 8 / 4);
  EXPECT_FALSE(plan.overlap_grad_reduce);
  EXPECT_EQ(opponent(scenario, "tp 4, dp 3, micro_batch_size 1", kShipped).plan.dp, 3);
  const Scenario moe = load_scenario("mixtral-8x7b-64xh100", kShipped);
  EXPECT_EQ(opponent(moe, "dispatcher by_node", kShipped).plan.experts.node_gpus, 8);
}

TEST(Against, NamesTheUnitAndAJobThatDoesNotFit) {
  Scenario images = load_scenario("resnet-50-8xv100", kShipped);
  images.topology.device.memory_capacity = Bytes(1 << 20);
  const std::string text = to_text(document_of(
      break_even_answer(images, images, find_break_even(images, images)), Detail::kUsual));
  EXPECT_NE(text.find("1 T images"), std::string::npos) << text;
  EXPECT_NE(text.find(" fit"), std::string::npos) << text;
  EXPECT_THROW(find_break_even(images, load_scenario("gpt-22b-8xa100-full", kShipped)), Error);
}

}  // namespace
}  // namespace stepcast
