// The search on models with recurrent mixers, against simulating every plan.
#include <gtest/gtest.h>

#include "sim/apps/choose/search/search.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast {
namespace {

TEST(HybridSearch, FindsTheFastestPlanUnderContextParallelism) {
  const OpenScenario question = load_open_scenario(
      R"({"model": "tiny-mamba", "topology": "dgx-h100", "stack": "megatron-bridge",
          "training": {"global_batch_size": 1, "seq_len": 4096, "precision": "bf16"}})",
      Library{STEPCAST_SOURCE_DIR}, 2);
  SearchOptions options;
  options.pattern.values.cp = 2;
  options.pattern.pin("cp");
  const SearchResult pruned = search({question}, options);
  options.exhaustive = true;
  const SearchResult all = search({question}, options);
  EXPECT_EQ(all.counts.failed, 0) << all.failure;
  ASSERT_FALSE(pruned.plans.empty() || all.plans.empty());
  EXPECT_EQ(pruned.plans.front().plan.cp, 2);
  EXPECT_EQ(to_text(pruned.plans.front().plan), to_text(all.plans.front().plan));
}

}  // namespace
}  // namespace stepcast
