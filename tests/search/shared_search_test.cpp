// Tests the shortcuts with which a comparison searches many clusters.
#include <gtest/gtest.h>

#include "sim/predict/load/load_scenario.h"
#include "sim/search/search.h"
#include "sim/search/search_text.h"

namespace stepcast {
namespace {

OpenScenario gpt_22b_on(const std::string& topology, std::int64_t gpus) {
  const Library library{STEPCAST_SOURCE_DIR};
  OpenScenario open = load_open_scenario_on(topology, "gpt-22b-8xa100-full", library, gpus);
  open.scenario.training.global_batch_size = 64;
  open.has_plan = false;
  return open;
}

TEST(SharedPasses, ChangeNoResult) {
  OpenScenario shorter = gpt_22b_on("dgx-h100", 16);
  shorter.scenario.training.seq_len /= 2;
  SharedPasses shared;
  for (const OpenScenario& open :
       {gpt_22b_on("dgx-a100-80g", 32), gpt_22b_on("dgx-h100", 16), shorter}) {
    const SearchResult alone = search({open}, {.effort = 0.1});
    const SearchResult sharing = search({open}, {.effort = 0.1, .shared_passes = &shared});
    EXPECT_EQ(search_json(sharing), search_json(alone));
    EXPECT_EQ(sharing.work, alone.work);
  }
}

TEST(SharedPasses, ServeAnotherGpu) {
  SharedPasses shared;
  for (const char* const topology : {"dgx-a100-80g", "dgx-h100"}) {
    const Scenario scenario = gpt_22b_on(topology, 8).scenario;
    PlanBounds(scenario, &shared).of(scenario.plan);
  }
  EXPECT_EQ(shared.of(gpt_22b_on("dgx-h200", 8).scenario, false).size(), 1u);
}

TEST(Screening, SimulatesNoPlanThatCannotBeatTheKnownOne) {
  const OpenScenario open = gpt_22b_on("dgx-h100", 16);
  const FoundPlan best = search({open}, {.effort = 0.1}).plans.front();
  const auto simulated = [&](double factor) {
    const double to_beat = factor * best.step_time.value();
    return search({open}, {.shortlist = {best.plan}, .relaxes = false, .to_beat = to_beat})
        .counts.simulated;
  };
  EXPECT_EQ(simulated(1.01), 1);
  EXPECT_EQ(simulated(0.5), 0);
}

}  // namespace
}  // namespace stepcast
