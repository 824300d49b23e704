#include "sim/apps/choose/study/study.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include "sim/base/fingerprint.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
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
  ASSERT_EQ(small.study.num_questions(), 6u);
  EXPECT_EQ(small.study.changes(0),
            (std::vector<std::string>{"num_gpus=4", "training.seq_len=512"}));
  EXPECT_EQ(small.study.changes(5),
            (std::vector<std::string>{"num_gpus=8", "training.seq_len=2048"}));
}

TEST(Study, AnswersAreThoseOfSearchesAlone) {
  const SmallStudy small;
  const std::vector<StudyAnswer> answers =
      run_study(small.study, kShipped, quick_options(), nullptr);
  ASSERT_EQ(answers.size(), 6u);
  SearchOptions fastest = quick_options().options_for({});
  fastest.within = 0;
  const SearchResult alone =
      search({load_open_scenario(small.study.scenario, kShipped)}, fastest);  // the last question
  const JsonDocument last = parse_json(*answers[5].answer, "answer");
  EXPECT_NEAR(*last.root().member("step_time_s")->as_number(),
              alone.plans.front().step_time.value(), 1e-11);
}

TEST(Study, GoesOnWhereItStoppedAndEndsTheSame) {
  const SmallStudy small;
  Memory whole, stopped;
  const std::string expected =
      study_json(small.study, run_study(small.study, kShipped, quick_options(), &whole));
  stopped.left = 3;
  EXPECT_THROW(run_study(small.study, kShipped, quick_options(), &stopped), Error);
  EXPECT_EQ(stopped.answers.size(), 3u);
  stopped.left = 3;  // no question is asked again
  EXPECT_EQ(study_json(small.study, run_study(small.study, kShipped, quick_options(), &stopped)),
            expected);
  EXPECT_EQ(stopped.answers, whole.answers);
}

TEST(Study, ShardsTogetherAreTheWhole) {
  const SmallStudy small;
  Memory whole, merged;
  run_study(small.study, kShipped, quick_options(), &whole);
  for (std::size_t i = 0; i < 4; ++i) {
    StudyOptions options = quick_options();
    options.shard = {.index = i, .count = 4};
    run_study(small.study, kShipped, options, &merged);
  }
  EXPECT_EQ(merged.answers, whole.answers);
}

TEST(Study, AnswersToOtherInputsDoNotCount) {
  const SmallStudy small;
  Memory store;
  run_study(small.study, kShipped, quick_options(), &store);
  const auto unanswered = [&](const StudyOptions& options) {
    int count = 0;
    for (const StudyAnswer& answer : known_answers(small.study, kShipped, options, store))
      count += answer.answer ? 0 : 1;
    return count;
  };
  EXPECT_EQ(unanswered({}), 0);
  EXPECT_EQ(unanswered({.options_text = "goal energy"}), 6);
}

TEST(Study, KeepsTheAnswersOfAnEarlierVersion) {
  const SmallStudy small(R"("num_gpus": [4])");
  const std::string inputs = write_out(small.study.scenario, kShipped, small.study.changes(0)).text;
  for (const std::string version : {"0.1.0", "0.6.0", "0.7.0"}) {
    Memory store;
    const unsigned long long hash = fingerprint("\n" + version + "\n" + inputs);
    store.answers[printed("num_gpus=4; %016llx", hash)] = "stored";
    const StudyAnswer answer = run_study(small.study, kShipped, {}, &store).front();
    EXPECT_EQ(answer.answer, "stored");
    EXPECT_EQ(answer.earlier_version, version);
  }
}

TEST(Study, KeepsAnswersWhoseKeysNameAScheduleFileWithoutItsRows) {
  const SmallStudy small(R"("plan.schedule": ["passes.csv"])");
  small.folder.write("passes.csv", "0F0,0B0\n");
  std::string inputs =
      write_out(small.study.scenario, kShipped, Changes{"plan.schedule=NAME"}).text;
  inputs.replace(inputs.find("NAME"), 4, "passes.csv");
  Memory store;
  const unsigned long long hash = fingerprint("\n0.7.0\n" + inputs);
  store.answers[small.study.changes(0).front() + printed("; %016llx", hash)] = "stored";
  EXPECT_EQ(known_answers(small.study, kShipped, {}, store).front().answer, "stored");
}

TEST(Study, MistakesAreSaidBeforeAnythingRuns) {
  const SmallStudy wrong(R"("plan.tq": [1, 2])");
  EXPECT_THROW(run_study(wrong.study, kShipped, {}, nullptr), Error);
  EXPECT_THROW(SmallStudy(R"("num_gpus": 8)"), Error);
  EXPECT_THROW(SmallStudy(R"("num_gpus": [[8]])"), Error);
}

// A configuration without a feasible plan is recorded with its reason, and the study continues.
TEST(Study, SaysWhyAQuestionHasNoPlan) {
  const SmallStudy large(R"("model.hidden_size": [1024, 65536])");
  const std::vector<StudyAnswer> answers =
      run_study(large.study, kShipped, quick_options(), nullptr);
  EXPECT_EQ(*answers[1].answer, R"({"refused": "no plan fits in memory"})");
  EXPECT_NE(answers[0].answer->find("step_time_s"), std::string::npos);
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
  StudyOptions options = quick_options();
  options.shard = {.index = 0, .count = 2};
  EXPECT_TRUE(run_study(small.study, kShipped, options, nullptr)
                  .at(0)
                  .answer->starts_with(R"({"refused")"));
  options.options_for = [](const Scenario&) {
    return SearchOptions{.pattern = read_plan_pattern("tq 1")};
  };
  EXPECT_THROW(run_study(small.study, kShipped, options, nullptr), Error);
  EXPECT_THROW(SmallStudy(R"("gpus": [8], "num_gpus": [4])"), Error);
}

TEST(Study, NamesTheSettingsThatAPlanNeeds) {
  const ScratchFolder folder;
  // The logits of 65,536 tokens fit in memory only with a chunked loss.
  const Study study{"long",
                    folder.write("s.json", R"({"model": "llama3.2-1b", "topology": "h100",
      "stack": "transformers", "num_gpus": 1,
      "training": {"seq_len": 65536, "global_batch_size": 8}})"),
                    {}};
  StudyOptions options;
  options.options_for = [](const Scenario&) {
    SearchOptions quick;
    quick.effort = 0.02;
    quick.economies.assign(economies().begin(), economies().end());
    return quick;
  };
  const std::string table = study_table(study, run_study(study, kShipped, options, nullptr));
  EXPECT_NE(table.find("training.loss=chunked"), std::string::npos) << table;
}

TEST(Study, TheRentIncludesANetworkWithAnHourlyPrice) {
  const SmallStudy small(R"("num_gpus": [16], "training.global_batch_size": [16],
      "topology.network_hardware.price_per_switch_hour": ["30 USD/h"])");
  const auto answers = run_study(small.study, kShipped, quick_options(), nullptr);
  const JsonValue answer = parse_json(*answers.at(0).answer, "answer").root();
  ASSERT_TRUE(answer.member("network_per_trillion_tokens_usd"));
  const Dollars all(*answer.member("rent_per_trillion_tokens_usd")->as_number() +
                    *answer.member("network_per_trillion_tokens_usd")->as_number());
  EXPECT_NE(study_table(small.study, answers).find(to_text(all)), std::string::npos);
  EXPECT_NE(study_csv(small.study, answers).find("refused,network_per"), std::string::npos);
}

TEST(Study, CountsImagesAsImages) {
  const Study study{"images", "live-resnet-1", {}};
  const std::string table =
      study_table(study, run_study(study, kShipped, quick_options(), nullptr));
  EXPECT_NE(table.find("days/1 T images"), std::string::npos) << table;
}

}  // namespace
}  // namespace stepcast
