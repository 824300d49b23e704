// Compares the search's lower bounds with the simulation, for random mixes of features. A bound
// that is too high makes the search miss the best plan without any sign of it.
//
// Each draw has a separate seed and depends on no other draw, so a failure repeats alone:
//
//   STEPCAST_MIXES=1 STEPCAST_MIX_SEED=17 build/tests/test_mixes --gtest_filter='MixedBounds.*'
#include <gtest/gtest.h>

#include <iostream>

#include "sim/apps/choose/search/search.h"
#include "sim/predict/load/load_scenario.h"
#include "tests/mixes/scenario_mixer.h"
#include "tests/support/environment.h"

namespace stepcast::mix_test {
namespace {

/// Bounds sum their times in another order than the engine.
constexpr double kBoundRounding = 1 + 1e-9;

/// The mixer's tiny models are CPU-bound. To test the other bounds, kernels are a thousand times
/// slower in a third of the draws, and links in another third.
void slow_down(Scenario& scenario, std::uint64_t seed) {
  StackProfile& stack = scenario.stack;
  NetworkProfile& network = scenario.network_profile;
  const std::vector<double*> rates[] = {
      {},
      {&stack.gemm_efficiency, &stack.attention_efficiency, &stack.memory_efficiency},
      {&network.intra_efficiency, &network.inter_efficiency}};
  for (double* rate : rates[seed % std::size(rates)]) *rate /= 1000;
}

/// Searches, and returns the number of plans that were simulated and compared with their bounds.
std::size_t expect_bounds_to_hold(const OpenScenario& question) {
  // Nothing is pruned, so the search simulates plans in the order of its estimates until its work
  // is spent, and then variants of the best.
  const SearchOptions options{.within = 1e9,
                              .top = 1,
                              .pattern = {.values = question.scenario.plan, .fields = {}},
                              .techniques = OptionalSearchAxes::of(question.scenario),
                              .effort = 0.05,
                              .keeps_variants = true};
  const SearchResult result = search({question}, options);
  EXPECT_EQ(result.counts.failed, 0) << result.failure;
  for (const FoundPlan& found : result.plans) {
    const double time = found.bound.step_time / found.step_time;
    const double memory = found.bound.memory_share / found.memory_share;
    if (time <= kBoundRounding && memory <= kBoundRounding) continue;
    JsonWriter plan(JsonWriter::Layout::kOneLine);
    write_plan(plan, found.plan);
    ADD_FAILURE() << "the " << name_of(found.bound.line) << " bound is " << time
                  << " times the step, and the memory bound " << memory << " times the memory of "
                  << plan.text();
    break;
  }
  return result.plans.size();
}

TEST(MixedBounds, AreNeverAboveTheSimulatedStepOrItsMemory) {
  const std::uint64_t draws = from_environment("STEPCAST_MIXES", 56);
  const std::uint64_t first_seed = from_environment("STEPCAST_MIX_SEED", 0);
  std::uint64_t searched = 0, plans = 0;
  for (std::uint64_t draw = 0; draw < draws; ++draw) {
    if (draw % 100 == 99) std::cerr << draw + 1 << " of " << draws << " draws\n";
    const std::uint64_t seed = first_seed + draw;
    ScenarioMixer mixer(seed);
    mixer.draw();
    SCOPED_TRACE("seed " + std::to_string(seed) + ": " + mixer.text());
    try {
      const Library library{STEPCAST_SOURCE_DIR};
      OpenScenario question = load_open_scenario(mixer.text(), library);
      parse_scenario(mixer.text(), library);
      slow_down(question.scenario, seed);
      question.scenario.stack.context_memory = Bytes(0);  // It would dwarf the tensors.
      plans += expect_bounds_to_hold(question);
      ++searched;
    } catch (const Error& error) {
      EXPECT_NE(error.kind(), ErrorKind::kInternal) << error.what();
    } catch (const std::exception& failure) {
      ADD_FAILURE() << failure.what();
    }
  }
  std::cout << plans << " plans of " << searched << " of " << draws << " draws were compared\n";
  EXPECT_GT(searched, draws / 3) << "Rejected draws test little.";
}

}  // namespace
}  // namespace stepcast::mix_test
