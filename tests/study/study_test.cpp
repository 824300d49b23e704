#include "sim/apps/choose/study/study.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <algorithm>

#include "sim/base/fingerprint.h"
#include "sim/base/printed.h"
#include "sim/base/text/human_text.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"
#include "tests/study/small_study.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

/// An in-memory store that fails like a full disk after `left` results.
class Memory : public AnswerStore {
 public:
  std::map<std::string, std::string> all() override { return answers; }
  void keep(const std::string& key, const std::string& answer) override {
    if (left-- == 0) throw Error(ErrorKind::kIo, "full");
    answers[key] = answer;
  }
  std::map<std::string, std::string> answers;
  int left = 1000;
};

TEST(Study, AsksForEveryCombination) {
  const SmallStudy small;
  ASSERT_EQ(num_combinations(small.study.fields), 6u);
  EXPECT_EQ(combination(small.study.fields, 0), (TunedValues{"4", "512"}));
  EXPECT_EQ(combination(small.study.fields, 5), (TunedValues{"8", "2048"}));
}

TEST(Study, AnswersAreThoseOfSearchesAlone) {
  const SmallStudy small;
  const JobSweep study = searched(small.study);
  ASSERT_EQ(study.rows.size(), 6u);
  SearchOptions fastest = quick_options().options_for({});
  fastest.within = 0;
  const SearchResult alone =
      search({load_open_scenario(study.jobs[0].scenario, kShipped)}, fastest);  // the last row
  EXPECT_NEAR(*study.rows[5].number("simulated.step_time_s"), alone.plans.front().step_time.value(),
              1e-11);
}

TEST(Study, GoesOnWhereItStoppedAndEndsTheSame) {
  const SmallStudy small;
  Memory whole, stopped;
  const std::string expected = json_of(searched(small.study, quick_options(&whole)));
  stopped.left = 3;
  EXPECT_THROW(searched(small.study, quick_options(&stopped)), Error);
  EXPECT_EQ(stopped.answers.size(), 3u);
  stopped.left = 3;  // no question is asked again
  EXPECT_EQ(json_of(searched(small.study, quick_options(&stopped))), expected);
  EXPECT_EQ(stopped.answers, whole.answers);
}

TEST(Study, ShardsTogetherAreTheWhole) {
  const SmallStudy small;
  Memory whole, merged;
  searched(small.study, quick_options(&whole));
  for (std::size_t i = 0; i < 4; ++i) {
    RowSearch options = quick_options(&merged);
    options.shard = {.index = i, .count = 4};
    searched(small.study, options);
  }
  EXPECT_EQ(merged.answers, whole.answers);
}

TEST(Study, AnswersToOtherInputsDoNotCount) {
  const SmallStudy small;
  Memory store;
  searched(small.study, quick_options(&store));
  const auto unanswered = [&](const std::string& options) {
    const JobSweep known =
        searched(small.study, {.options_text = options, .store = &store, .only_reads_store = true});
    return std::ranges::count_if(known.rows, [](const SweepRow& row) { return !row.answer; });
  };
  EXPECT_EQ(unanswered(""), 0);
  EXPECT_EQ(unanswered("goal energy"), 6);
}

TEST(Study, ComputesTheAnswersOfAnEarlierReleaseAgainAndKeepsThem) {
  const SmallStudy small(R"("num_gpus": [4])");
  const std::string inputs =
      write_out(small.study.jobs[0].scenario, kShipped, Changes{"num_gpus=4"}).text;
  Memory store;
  const unsigned long long hash = fingerprint("\n0.8.0\n" + inputs);
  const std::string key = printed("num_gpus=4; %016llx", hash);
  store.answers[key] = R"({"num_gpus": 5})";
  EXPECT_EQ(searched(small.study, quick_options(&store)).rows[0].number("num_gpus"), 4);
  EXPECT_EQ(store.answers.size(), 2u);
  EXPECT_EQ(store.answers[key], R"({"num_gpus": 5})");
}

TEST(Study, MistakesAreSaidBeforeAnythingRuns) {
  const SmallStudy wrong(R"("plan.tq": [1, 2])");
  EXPECT_THROW(searched(wrong.study, {}), Error);
  EXPECT_THROW(SmallStudy(R"("num_gpus": 8)"), Error);
  EXPECT_THROW(SmallStudy(R"("num_gpus": [[8]])"), Error);
}

// A configuration without a feasible plan is recorded with its reason, and the study continues.
TEST(Study, SaysWhyAQuestionHasNoPlan) {
  const SmallStudy large(R"("model.hidden_size": [1024, 65536])");
  const JobSweep study = searched(large.study);
  EXPECT_EQ(study.rows[1].answer->at("refused").text(), "no plan fits in memory");
  EXPECT_TRUE(study.rows[0].number("expected_step_time_s"));
}

TEST(Shard, IsReadAndComesFromTheEnvironment) {
  EXPECT_EQ(parse_shard("3/64").index, 3u);
  EXPECT_EQ(parse_shard("3/64").count, 64u);
  for (const char* wrong : {"64/64", "3", "3/", "/3", "-1/3", "1/2/3"})
    EXPECT_THROW(parse_shard(wrong), Error) << wrong;
  ::setenv("OMPI_COMM_WORLD_RANK", "2", 1);
  ::setenv("OMPI_COMM_WORLD_SIZE", "3", 1);
  EXPECT_EQ(shard_of_environment().index, 2u);
  ::unsetenv("OMPI_COMM_WORLD_RANK");
  // #SBATCH --array=10-16:2
  ::setenv("SLURM_ARRAY_TASK_ID", "14", 1);
  ::setenv("SLURM_ARRAY_TASK_MIN", "10", 1);
  ::setenv("SLURM_ARRAY_TASK_STEP", "2", 1);
  ::setenv("SLURM_ARRAY_TASK_COUNT", "4", 1);
  EXPECT_EQ(shard_of_environment().index, 2u);
  EXPECT_EQ(shard_of_environment().count, 4u);
  for (const char* name :
       {"OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", "SLURM_ARRAY_TASK_ID",
        "SLURM_ARRAY_TASK_MIN", "SLURM_ARRAY_TASK_STEP", "SLURM_ARRAY_TASK_COUNT"})
    ::unsetenv(name);
  EXPECT_EQ(shard_of_environment().count, 1u);
}

TEST(Study, AnInvalidValueRejectsOnlyItsRowButAnInvalidOptionTheStudy) {
  const SmallStudy small(R"("model.num_heads": [7, 8])");
  RowSearch options = quick_options();
  options.shard = {.index = 0, .count = 2};
  const JobSweep study = searched(small.study, options);
  EXPECT_FALSE(study.rows.at(0).answer->at("refused").is_absent());
  EXPECT_NE(table_text(study).find("num_heads"), std::string::npos);
  options.options_for = [](const Scenario&) {
    return SearchOptions{.pattern = read_plan_pattern("tq 1")};
  };
  EXPECT_THROW(searched(small.study, options), Error);
  EXPECT_THROW(SmallStudy(R"("gpus": [8], "num_gpus": [4])"), Error);
}

TEST(Study, NamesTheSettingsThatAPlanNeeds) {
  // The logits of 65,536 tokens fit in memory only with a chunked loss.
  const JobSweep study =
      load_study(R"({"vary": {"num_gpus": [1]}, "scenario": {"model": "llama3.2-1b",
      "topology": "h100", "stack": "transformers",
      "training": {"seq_len": 65536, "global_batch_size": 8}}})");
  RowSearch options;
  options.options_for = [](const Scenario&) {
    SearchOptions quick;
    quick.effort = 0.02;
    quick.economies.assign(economies().begin(), economies().end());
    return quick;
  };
  const std::string table = table_text(searched(study, options));
  EXPECT_NE(table.find("training.loss=chunked"), std::string::npos) << table;
}

TEST(Study, TheRentIncludesANetworkWithAnHourlyPrice) {
  const SmallStudy small(R"("num_gpus": [16], "training.global_batch_size": [16],
      "topology.network_hardware.price_per_switch_hour": ["30 USD/h"])");
  const JobSweep study = searched(small.study);
  const SweepRow& row = study.rows.at(0);
  ASSERT_TRUE(row.number("network_per_trillion_tokens_usd"));
  const Dollars all(*row.number("rent_per_trillion_tokens_usd") +
                    *row.number("network_per_trillion_tokens_usd"));
  EXPECT_NE(table_text(study).find(money_text(all)), std::string::npos);
  EXPECT_NE(to_csv(sweep_answer(study)).find(",network_per"), std::string::npos);
}

TEST(Study, CountsImagesAsImages) {
  const std::string table = table_text(
      searched(load_study(R"({"scenario": "live-resnet-1", "vary": {"num_gpus": [1]}})")));
  EXPECT_NE(table.find("1 B images"), std::string::npos) << table;
}

}  // namespace
}  // namespace stepcast
