// stepcast live --save, --resume and --evaluate-every as a user runs them.
#include <gtest/gtest.h>

#include <atomic>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <thread>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "sim/base/plain_text.h"
#include "tests/support/event_reader.h"
#include "tests/support/processes.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

ProgramRun live(const std::string& scenario, std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(),
                   {STEPCAST_BINARY, "live",
                    std::string(STEPCAST_SOURCE_DIR) + "/scenarios/" + scenario + ".json"});
  return run_program(arguments);
}

std::vector<double> losses(const JsonDocument& result) {
  std::vector<double> losses;
  for (const JsonValue& loss : result.root().member("losses")->elements())
    losses.push_back(loss.as_number().value_or(-1));
  return losses;
}

/// Returns whether the size of a safetensors file matches the lengths of its header and data.
bool is_whole(const std::string& file) {
  const std::string text = read_file_bytes(file, 1 << 28);
  std::uint64_t length = 0;
  std::memcpy(&length, text.data(), sizeof length);
  const JsonDocument header = parse_json(text.substr(sizeof length, length), file);
  std::int64_t end = 0;
  for (const std::string& name : header.root().keys())
    if (const auto offsets = header.root().member(name)->member("data_offsets"))
      end = std::max(end, offsets->elements().at(1).as_integer().value_or(0));
  return end > 0 && sizeof length + length + static_cast<std::uint64_t>(end) == text.size();
}

TEST(LiveTraining, AnotherPlanGoesOnWithASavedModel) {
  const ScratchFolder folder;
  const std::string model = folder.path("model.safetensors"), csv = folder.path("losses");
  const ProgramRun first = live("live-tiny-tp2", {"--steps", "2", "--save", model, "--seed", "3"});
  ASSERT_EQ(first.exit_code, 0) << first.err;
  EXPECT_TRUE(is_whole(model));
  const ProgramRun second =
      live("live-tiny-dp2", {"--steps", "2", "--resume", model, "--json", "--loss-csv", csv});
  ASSERT_EQ(second.exit_code, 0) << second.err;
  const JsonDocument result = parse_json(second.out, "stdout");
  EXPECT_EQ(result.root().member("first_step")->as_integer(), 3);
  EXPECT_EQ(read_text_file(csv, 1 << 20).substr(0, 12), "step,loss\n3,");
  const ProgramRun whole = live("live-tiny-1", {"--steps", "4", "--json", "--seed", "3"});
  const std::vector<double> found = losses(result),
                            expected = losses(parse_json(whole.out, "stdout"));
  ASSERT_EQ(found.size(), 2u);
  ASSERT_EQ(expected.size(), 4u);
  for (std::size_t i = 0; i < 2; ++i) EXPECT_NEAR(found[i], expected[2 + i], 1e-5);
}

/// Trains one rank on short sequences, with options that spaces separate.
ProgramRun short_run(const std::string& options) {
  return live("live-tiny-1", split_at("--seq-len 4 --json " + options, " "));
}

std::vector<double> short_losses(const std::string& options) {
  return losses(parse_json(short_run(options).out, "stdout"));
}

TEST(LiveTraining, ResumingDropsNoLayerAndStartsNewAdaptersAtStepOne) {
  const ScratchFolder folder;
  const std::string model = folder.path("model"), csv = folder.path("losses");
  EXPECT_EQ(short_run("--steps 2 --save " + model).err, "checkpoint: " + model + "\n");
  EXPECT_EQ(short_run("--set model.num_layers=1 --resume " + model).exit_code, 3);
  short_run("--steps 1 --set training.adapters.rank=2 --resume " + model + " --loss-csv " + csv);
  EXPECT_EQ(read_text_file(csv, 1 << 20).substr(0, 12), "step,loss\n1,");
}

TEST(LiveTraining, AFailedRunDoesNotClaimAnOldCheckpoint) {
  const ScratchFolder folder;
  const ProgramRun run =
      short_run("--learning-rate 1e30 --save-every 9 --save " + folder.write("model", ""));
  EXPECT_EQ(run.exit_code, 7);
  EXPECT_EQ(run.err.find("checkpoint:"), std::string::npos) << run.err;
}

TEST(LiveTraining, PlateausRespectTheMinimumRateAndNeedPatience) {
  const ScratchFolder folder;
  const std::string model = folder.path("model"), constant = "--steps 6 --learning-rate 0.1",
                    freezing = constant + " --evaluate-every 1 --patience 1 --lower-by 0";
  const std::vector<double> expected = short_losses(constant);
  EXPECT_NE(short_losses(freezing + " --save " + model), expected);
  EXPECT_EQ(short_losses(freezing + " --lowest-rate 1"), expected);
  EXPECT_NE(short_losses("--steps 2 --resume " + model),
            short_losses("--steps 2 --learning-rate 0 --resume " + model));
}

TEST(LiveTraining, RateOptionsWithoutEffectGetAWarning) {
  for (const char* options : {"--lower-every 2", "--lower-by 0.5", "--lowest-rate 0.5",
                              "--rate-schedule step --schedule-steps 2"}) {
    const ProgramRun run = short_run(std::string("--steps 1 ") + options);
    EXPECT_EQ(run.exit_code, 0) << options;
    EXPECT_NE(run.err.find("has no effect"), std::string::npos) << options;
  }
}

TEST(LiveTraining, ALogitBiasThatOverflowsEndsTheRun) {
  // Adam's first step moves each bias by the learning rate, and e^100 exceeds fp32.
  const std::string options =
      "--seq-len 4 --steps 3 --set model.logits_bias=true --learning-rate 100";
  EXPECT_EQ(live("live-tiny-tp2", split_at(options, " ")).exit_code, 7);
}

TEST(LiveTraining, WaitsInAnEvaluationAreNotPartOfTheNextStep) {
  const ScratchFolder folder;
  live("live-tiny-tp2", {"--seq-len", "2", "--steps", "2", "--evaluate-every", "1",
                         "--evaluation-steps", "20", "--tensorboard", folder.path("run")});
  const std::vector<ReadEvent> events = read_events(folder.path("run"));
  ASSERT_FALSE(events.empty());
  for (const ReadEvent& event : events)
    for (const auto& [tag, seconds] : event.scalars) {
      if (!tag.starts_with("wait/")) continue;
      EXPECT_LE(seconds, event.scalars.at("step_time_s"));
    }
}

TEST(LiveTraining, AFullDiskIsSaidBehindTheResults) {
  const ProgramRun run = live("live-tiny-1", {"--steps", "1", "--save", "/dev/full"});
  EXPECT_EQ(run.exit_code, 5);
  EXPECT_NE(run.out.find("step      1   loss 5."), std::string::npos) << run.out;
  EXPECT_EQ(run.err, "/dev/full: cannot write: No space left on device\n");
}

/// Kills a run that saves checkpoints repeatedly.
TEST(LiveTraining, AKillLeavesAWholeModel) {
  const ScratchFolder folder;
  const std::string model = folder.path("model.safetensors");
  std::atomic<bool> over = false;
  std::thread user([&] {
    when_seen(
        model,
        [&](const SeenProcess& process) {
          return process.is_rank(0) && process.step() > 3 && std::filesystem::exists(model);
        },
        [&] { return over.load(); }, [](const SeenProcess& rank) { ::kill(rank.parent, SIGKILL); });
  });
  const ProgramRun run =
      live("live-tiny-1", {"--steps", "1000000", "--save", model, "--save-every", "1"});
  over = true;
  user.join();
  EXPECT_EQ(run.exit_code, 128 + SIGKILL) << run.err;
  EXPECT_TRUE(is_whole(model));
  expect_none_left(model);
}

TEST(LiveTraining, EvaluationsLeaveTheTrainingAsItIs) {
  const ProgramRun without = live("live-tiny-dp2", {"--steps", "4", "--json"});
  const ProgramRun with = live("live-tiny-dp2", {"--steps", "4", "--json", "--evaluate-every", "2",
                                                 "--evaluation-steps", "2"});
  ASSERT_EQ(with.exit_code, 0) << with.err;
  const JsonDocument result = parse_json(with.out, "stdout");
  EXPECT_EQ(losses(result), losses(parse_json(without.out, "stdout")));
  const std::vector<JsonValue> evaluations = result.root().member("evaluations")->elements();
  ASSERT_EQ(evaluations.size(), 2u);
  EXPECT_EQ(evaluations[1].member("step")->as_integer(), 4);
  EXPECT_NEAR(evaluations[1].member("loss")->as_number().value_or(0), losses(result).back(), 0.3);
}

/// With equal tags, TensorBoard draws the measured and the predicted curve in one chart.
TEST(LiveTraining, CurvesOfARunHaveTheTagsOfItsPrediction) {
  const ScratchFolder folder;
  const std::string scenario = std::string(STEPCAST_SOURCE_DIR) + "/scenarios/live-tiny-dp2.json";
  const ProgramRun run =
      live("live-tiny-dp2", {"--steps", "3", "--tensorboard", folder.path("run")});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const ProgramRun prediction = run_program(
      {STEPCAST_BINARY, "predict", scenario, "--tensorboard", folder.path("predicted")});
  ASSERT_EQ(prediction.exit_code, 0) << prediction.err;
  const std::vector<ReadEvent> measured = read_events(folder.path("run")),
                               predicted = read_events(folder.path("predicted"));
  ASSERT_EQ(measured.size(), 3u);
  ASSERT_EQ(predicted.size(), 1u);
  const char* const sent = "bytes_sent/data-parallel communication";
  EXPECT_GT(predicted[0].scalars.at(sent), 0);
  EXPECT_EQ(measured[2].scalars.at(sent), predicted[0].scalars.at(sent));
  for (const char* tag : {"step_time_s", "tokens_per_s"}) {
    EXPECT_GT(measured[2].scalars.at(tag), 0) << tag;
    EXPECT_GT(predicted[0].scalars.at(tag), 0) << tag;
  }
}

TEST(LiveTraining, MethodsTrainOnTheSameDataAndArePredictedForTheCluster) {
  const ScratchFolder folder;
  const std::string methods = folder.write("methods.json", R"({
    "train": "live-tiny-dp2", "predict": "mpt-13b-64xh100-fsdp",
    "methods": [{"name": "whole"}, {"name": "in parts", "plan": {"zero_stage": 1}}]})");
  const ProgramRun run = run_program({STEPCAST_BINARY, "methods", methods, "--steps", "3", "--json",
                                      "--csv", folder.path("csv"), "--svg", folder.path("svg"),
                                      "--report", folder.path("html")});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonDocument result = parse_json(run.out, "stdout");
  const std::vector<JsonValue> both = result.root().member("methods")->elements();
  ASSERT_EQ(both.size(), 2u);
  for (std::size_t step = 0; step < 3; ++step)
    EXPECT_NEAR(both[0].member("measured_losses")->elements().at(step).as_number().value_or(0),
                both[1].member("measured_losses")->elements().at(step).as_number().value_or(1),
                1e-5);
  // The predicted times differ, because the cluster's own plan also shards and all-gathers weights.
  EXPECT_NE(both[0].member("expected_step_time_s")->as_number(),
            both[1].member("expected_step_time_s")->as_number());
  EXPECT_TRUE(std::filesystem::exists(folder.path("csv")));
  EXPECT_TRUE(std::filesystem::exists(folder.path("svg")));
  EXPECT_TRUE(std::filesystem::exists(folder.path("html")));
  EXPECT_NE(run_program({STEPCAST_BINARY, "methods", "site"}).err.find("did you mean \"sites\""),
            std::string::npos);
  const ProgramRun unlike = run_program({STEPCAST_BINARY, "methods", folder.write("bad.json", R"({
    "train": "live-tiny-dp2", "predict": "mpt-13b-64xh100-fsdp",
    "methods": [{"name": "a", "plan": {"zero_stag": 1}}]})")});
  EXPECT_EQ(unlike.exit_code, 3);
  EXPECT_NE(unlike.err.find("method \"a\""), std::string::npos) << unlike.err;
  EXPECT_NE(unlike.err.find("zero_stage"), std::string::npos) << unlike.err;
}

TEST(LiveTraining, MethodsWarnOfDifferentBatchesOnTheCluster) {
  const ScratchFolder folder;
  const std::string methods = folder.write("methods.json", R"({
    "train": "live-tiny-1", "predict": "live-tiny-1",
    "methods": [{"name": "a"}, {"name": "b", "predict": {"training": {"global_batch_size": 64}}}]})");
  const ProgramRun run = run_program({STEPCAST_BINARY, "methods", methods, "--steps", "1"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.err.find("is predicted on 64 sequences"), std::string::npos) << run.err;
}

TEST(LiveTraining, SitesDisagreeUntilTheyMeet) {
  const ScratchFolder folder;
  const std::string scenario = folder.write("sites.json", R"({
    "model": "tiny-gpt", "topology": "cpu-2", "stack": "stepcast-live",
    "plan": {"dp": 2, "sites": 2, "between_sites": {"method": "local_sgd", "period": 3}},
    "training": {"global_batch_size": 2, "seq_len": 32, "precision": "fp32"}})");
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "live", scenario, "--steps", "3", "--learning-rate", "0.001",
                   "--tensorboard", folder.path("run")});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  std::vector<double> apart;
  for (const ReadEvent& event : read_events(folder.path("run")))
    if (event.scalars.contains("disagreement")) apart.push_back(event.scalars.at("disagreement"));
  ASSERT_EQ(apart.size(), 3u);
  // Adam's first step moves a weight by the learning rate, and some go opposite ways.
  EXPECT_NEAR(apart[0], 0.001, 1e-5);
  EXPECT_GT(apart[1], apart[0]);
  EXPECT_EQ(apart[2], 0);
}

}  // namespace
}  // namespace stepcast
