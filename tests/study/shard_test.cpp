#include <gtest/gtest.h>

#include <cstdlib>
#include <map>

#include "sim/apps/choose/study/study.h"

namespace stepcast {
namespace {

using Variables = std::map<std::string, int>;

/// Returns "INDEX/COUNT" in an environment with these variables, or "--shard" if that is asked for.
std::string shard_with(const Variables& variables) {
  for (const auto& [name, value] : variables)
    ::setenv(name.c_str(), std::to_string(value).c_str(), 1);
  std::string result;
  try {
    const Shard shard = shard_of_environment();
    result = std::to_string(shard.index) + "/" + std::to_string(shard.count);
  } catch (const Error& error) {
    result = std::string(error.what()).find("give --shard") == std::string::npos ? error.what()
                                                                                 : "--shard";
  }
  for (const auto& [name, value] : variables) ::unsetenv(name.c_str());
  return result;
}

Variables array_task(int id, int min, int max, int count, Variables more = {}) {
  more.insert({{"SLURM_ARRAY_TASK_ID", id},
               {"SLURM_ARRAY_TASK_MIN", min},
               {"SLURM_ARRAY_TASK_MAX", max},
               {"SLURM_ARRAY_TASK_COUNT", count}});
  return more;
}

TEST(Shard, ResubmittedTasksOfASlurmArrayAskForTheirShard) {
  EXPECT_EQ(shard_with(array_task(7, 0, 63, 64)), "7/64");
  EXPECT_EQ(shard_with(array_task(3, 3, 7, 2)), "--shard");  // --array=3,7
  EXPECT_EQ(shard_with(array_task(7, 3, 7, 2)), "--shard");
  EXPECT_EQ(shard_with(array_task(7, 7, 7, 1)), "--shard");  // --array=7
  EXPECT_EQ(shard_with(array_task(0, 0, 0, 1)), "0/1");
}

TEST(Shard, EachProcessOfSrunOrMpichHasItsOwn) {
  EXPECT_EQ(shard_with({{"SLURM_PROCID", 0}, {"SLURM_STEP_NUM_TASKS", 4}, {"SLURM_NTASKS", 8}}),
            "0/4");
  EXPECT_EQ(
      shard_with(
          {{"PMI_RANK", 5}, {"PMI_SIZE", 8}, {"SLURM_PROCID", 1}, {"SLURM_STEP_NUM_TASKS", 2}}),
      "5/8");
  EXPECT_EQ(shard_with({{"PMIX_RANK", 5}}), "--shard");
  // Process 1 of 2 in task 3 of 4 has shard 3 * 2 + 1.
  EXPECT_EQ(shard_with(array_task(3, 0, 3, 4, {{"SLURM_PROCID", 1}, {"SLURM_STEP_NUM_TASKS", 2}})),
            "7/8");
}

TEST(Shard, ABatchScriptRunsTheWholeStudy) {
  EXPECT_EQ(shard_with({{"SLURM_PROCID", 0}, {"SLURM_NTASKS", 8}}), "0/1");
}

}  // namespace
}  // namespace stepcast
