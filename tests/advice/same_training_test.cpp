// Plants a change of the training in a stored record, and checks that the comparison names it.
#include <gtest/gtest.h>

#include <functional>

#include "sim/apps/choose/advice/patch_check.h"
#include "sim/predict/load/load_capture.h"
#include "sim/workload/recorded_step.h"
#include "tests/advice/stored_scripts.h"

namespace stepcast::advice {
namespace {

RankRecord stored_rank(const std::string& name) {
  return load_record(stored_script(name).recorded->origin.file).ranks[0];
}

std::string difference_after(const std::function<void(RankRecord&)>& change,
                             bool changes_collectives = false) {
  RankRecord changed = stored_rank("ddp-none");
  change(changed);
  return difference_in_training(stored_rank("ddp-none"), changed, changes_collectives);
}

TEST(SameTraining, EditsThatOnlyChangeKernelsOrShardingPass) {
  for (const auto& [before, after, changes_collectives] :
       {std::tuple{"decoder-none", "decoder-sdpa", false},
        {"decoder-pad_size", "decoder-compile", false},
        {"images-none", "images-compile", false},
        {"ddp-none", "ddp-shard_optimizer", true}})
    EXPECT_EQ(difference_in_training(stored_rank(before), stored_rank(after), changes_collectives),
              "")
        << after;
}

TEST(SameTraining, AGroupThatLosesItsWeightsIsNamed) {
  const std::string difference = difference_after([](RankRecord& rank) {
    std::vector<OptimizerGroup>& groups = rank.sites.optimizers[0].groups;
    groups[0].weights -= 512;
    groups.push_back({"weight_decay=0", 512});
  });
  EXPECT_TRUE(difference.starts_with("the parameter group with ")) << difference;
  EXPECT_NE(difference.find("weight_decay=0.01"), std::string::npos);
}

TEST(SameTraining, OtherBatchesAreNamed) {
  // Three steps have three microbatches of 2 x 1,024 tokens each.
  EXPECT_EQ(difference_after([](RankRecord& rank) { rank.sites.first_steps->tokens /= 2; }),
            "the first steps have 9,216 tokens instead of 18,432");
}

TEST(SameTraining, NoEditMayDropTheLastReductionOfTheGradients) {
  // Without no_sync, the step reduces the gradients three times, and with it once.
  EXPECT_TRUE(difference_in_training(stored_rank("ddp-none"), stored_rank("ddp-no_sync"), false)
                  .starts_with("the step's all_reduce over 4 ranks has "));
  const auto drop_last = [](RankRecord& rank) {
    const auto last = std::find_if(
        rank.step.rbegin(), rank.step.rend(),
        [](const StepEntry& entry) { return std::holds_alternative<RecordedTransfer>(entry); });
    rank.step.erase(std::prev(last.base()));
  };
  EXPECT_TRUE(difference_after(drop_last, true).starts_with("the last backward pass's all_reduce"));
}

}  // namespace
}  // namespace stepcast::advice
