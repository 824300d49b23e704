// The evidence in answers, and how --measured and `stepcast fit` learn from the user's runs.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <span>

#include "sim/base/json_document.h"
#include "sim/base/printed.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

using Words = std::vector<std::string>;

JsonValue value_at(JsonValue value, std::initializer_list<const char*> keys) {
  for (const char* key : keys) value = value.member(key).value();
  return value;
}

double figure(const JsonValue& report, const char* key) {
  return value_at(report, {key}).as_number().value();
}

double simulated_step(const JsonValue& report) {
  return figure(value_at(report, {"simulated"}), "step_time_s");
}

double slowdown(const JsonValue& report) {
  return figure(report, "expected_step_time_s") / simulated_step(report);
}

class Measured : public testing::Test {
 protected:
  ProgramRun stepcast(Words arguments) const {
    arguments.insert(arguments.begin(), STEPCAST_BINARY);
    return run_program(arguments, {.folder = folder_.root().string()});
  }

  JsonValue answer(Words arguments) const {
    arguments.emplace_back("--json");
    const ProgramRun run = stepcast(arguments);
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return parse_json(run.out, "output").root();
  }

  /// Writes Llama 3 8B with FSDP and one sequence of `tokens` on each GPU.
  std::string scenario(const std::string& file, int gpus, int tokens,
                       const std::string& more = "") const {
    return folder_.write(file, printed(R"({"model": "llama3-8b", "topology": "dgx-h100",
        "stack": "torchtitan", "plan": {"dp": %d, "zero_stage": 3},
        "training": {"global_batch_size": %d, "seq_len": %d}%s})",
                                       gpus, gpus, tokens, more.c_str()));
  }

  /// Writes that scenario with a measured step of `ratio` times the simulated one.
  std::string timed(const std::string& file, int gpus, int tokens, double ratio) const {
    const double step = simulated_step(answer({"predict", scenario(file, gpus, tokens)}));
    return scenario(file, gpus, tokens,
                    printed(R"(, "measured": {"step_time": "%.6f s"})", ratio * step));
  }

  ScratchFolder folder_;
};

TEST_F(Measured, AnAnswerHasNestedIntervalsAndNamesItsEvidence) {
  const JsonValue report = answer({"predict", scenario("a.json", 8, 8192)});
  double below = 0;
  for (const char* key :
       {"step_time_low_s", "step_time_p10_s", "step_time_p25_s", "expected_step_time_s",
        "step_time_p75_s", "step_time_p90_s", "step_time_high_s"})
    EXPECT_LT(std::exchange(below, figure(report, key)), figure(report, key)) << key;
  const JsonValue nearest = value_at(report, {"evidence", "nearest_run"});
  EXPECT_EQ(value_at(nearest, {"framework"}).as_string(), "torchtitan");
  EXPECT_NE(value_at(nearest, {"source"}).as_string(), "");
  const std::string text = stepcast({"predict", "a.json", "--verbose"}).out;
  for (const char* label :
       {"\n  nearest run ", "\n  its source ", "\n  least certain ", "most similar"})
    EXPECT_NE(text.find(label), std::string::npos) << text;
}

TEST_F(Measured, RunsMoveTheExpectedTimeAndNarrowItButLeaveTheSimulation) {
  const std::string target = scenario("target.json", 16, 8192);
  timed("runs/a.json", 8, 8192, 1.2);
  timed("runs/b.json", 8, 4096, 1.2);
  timed("runs/more/c.json", 32, 8192, 1.2);
  folder_.write("runs/notes.txt", "no run\n");
  const JsonValue none = answer({"predict", target});
  const JsonValue one = answer({"predict", target, "--measured", "runs/a.json"});
  const JsonValue three = answer({"predict", target, "--measured", "runs"});
  EXPECT_EQ(simulated_step(three), simulated_step(none));
  EXPECT_NEAR(slowdown(none), 1, 0.05);
  EXPECT_NEAR(slowdown(one), 1.2, 0.06);
  EXPECT_NEAR(slowdown(three), 1.2, 0.02);
  EXPECT_LT(figure(one, "relative_sigma"), 0.9 * figure(none, "relative_sigma"));
  EXPECT_LT(figure(three, "relative_sigma"), figure(one, "relative_sigma"));
  EXPECT_EQ(value_at(three, {"evidence", "own_runs"}).as_number(), 3);
  EXPECT_NEAR(figure(three, "rent_per_step_usd") / figure(none, "rent_per_step_usd"),
              slowdown(three) / slowdown(none), 1e-6);
  EXPECT_NE(stepcast({"predict", target, "--measured", "runs"}).err.find("left out: runs/notes"),
            std::string::npos);
}

TEST_F(Measured, OneNodeSaysNothingAboutTheNetwork) {
  const std::string node = timed("node.json", 8, 8192, 1);
  const auto narrowing = [&](const char* nic) {
    Words ask = {"predict", scenario("target.json", 32, 8192), "--set",
                 std::string("topology.node.nic_bandwidth=") + nic};
    const double before = figure(answer(ask), "relative_sigma");
    ask.insert(ask.end(), {"--measured", node});
    const JsonValue after = answer(ask);
    // On a fast network, the remaining uncertainty of the kernels can be as large.
    const std::vector<JsonValue> unknowns = value_at(after, {"evidence", "unknowns"}).elements();
    EXPECT_TRUE(std::ranges::any_of(std::span(unknowns).first(2), [](const JsonValue& unknown) {
      return value_at(unknown, {"name"}).as_string() == "network";
    })) << nic;
    return figure(after, "relative_sigma") / before;
  };
  EXPECT_LT(narrowing("400 Gb/s"), 0.75);
  EXPECT_GT(narrowing("25 Gb/s"), 0.85);
}

TEST_F(Measured, TheTargetKeepsItsSwitches) {
  const Words ask = {"predict", scenario("target.json", 8, 2048), "--set", "stack.compile=false"};
  Words with_run = ask;
  with_run.insert(with_run.end(), {"--measured", timed("run.json", 8, 4096, 1.1)});
  EXPECT_EQ(simulated_step(answer(with_run)), simulated_step(answer(ask)));
}

TEST_F(Measured, PeakMemoryCorrectsMemoryAlone) {
  const std::string target = scenario("target.json", 8, 4096);
  const JsonValue before = answer({"predict", target});
  const std::string run =
      scenario("run.json", 8, 4096,
               printed(R"(, "measured": {"peak_memory": "%.0f B", "memory_kind": "allocated"})",
                       1.2 * figure(before, "peak_memory_bytes")));
  const JsonValue after = answer({"predict", target, "--measured", run});
  const auto width = [](const JsonValue& report) {
    return figure(report, "reserved_memory_high_bytes") -
           figure(report, "reserved_memory_low_bytes");
  };
  EXPECT_NEAR(figure(after, "reserved_memory_bytes") / figure(before, "reserved_memory_bytes"), 1.2,
              0.04);
  EXPECT_LT(width(after), 0.7 * width(before));
  EXPECT_EQ(slowdown(after), slowdown(before));
}

TEST_F(Measured, SearchAndExplainUseTheRuns) {
  const std::string run = timed("run.json", 8, 8192, 1.3);
  EXPECT_NEAR(slowdown(answer({"explain", run, "--measured", run})), 1.3, 0.02);
  const auto plans = answer({"search", run, "--measured", run}).member("plans")->elements();
  EXPECT_GT(slowdown(plans.front()), 1.1);
  EXPECT_EQ(value_at(plans.front(), {"evidence", "nearest_run", "is_own"}).as_boolean(), true);
}

TEST_F(Measured, AFileWithoutAMeasurementIsRejected) {
  const std::string plain = scenario("plain.json", 8, 4096);
  const ProgramRun run = stepcast({"predict", plain, "--measured", plain});
  EXPECT_EQ(run.exit_code, 3);
  EXPECT_NE(run.err.find("plain.json: has no measurement"), std::string::npos) << run.err;
}

TEST_F(Measured, FitSavesTheRunsInOneFile) {
  const std::string run = timed("run.json", 16, 8192, 1.2);
  ASSERT_EQ(stepcast({"fit", run, "-o", "mine.json"}).exit_code, 0);
  const JsonValue direct = answer({"predict", run, "--measured", run});
  const JsonValue saved = answer({"predict", run, "--stack", "./mine.json"});
  EXPECT_NEAR(figure(saved, "expected_step_time_s") / figure(direct, "expected_step_time_s"), 1,
              0.02);
  EXPECT_NEAR(figure(saved, "relative_sigma"), figure(direct, "relative_sigma"), 0.01);
}

TEST_F(Measured, FitWorksForEveryShippedStack) {
  int fitted = 0;
  for (const auto& file :
       std::filesystem::directory_iterator(STEPCAST_SOURCE_DIR "/scenarios/stacks")) {
    const std::string stack = file.path().stem();
    if (file.path().extension() != ".json" || stack.starts_with("stepcast")) continue;
    folder_.write("run.json", printed(R"({"model": "gpt2-small", "topology": "dgx-a100-80g",
        "stack": "%s", "plan": {"dp": 1}, "training": {"global_batch_size": 1, "seq_len": 1024},
        "measured": {"step_time": "30 ms"}})",
                                      stack.c_str()));
    const ProgramRun run = stepcast({"fit", "run.json", "-o", stack + ".json"});
    EXPECT_EQ(run.exit_code, 0) << stack << ": " << run.err;
    ++fitted;
  }
  EXPECT_GT(fitted, 20);
}

TEST_F(Measured, AWinnerNearALimitComesWithASaferPlan) {
  const JsonValue found =
      answer({"search", "--model", "llama3-70b", "--topology", "aws-p4de", "--gpus", "64",
              "--global-batch-size", "64", "--seq-len", "4096", "--stack", "torchtitan"});
  const JsonValue best = found.member("plans")->elements().front();
  ASSERT_EQ(value_at(best, {"is_supported"}).as_boolean(), false);
  const JsonValue safer = value_at(found, {"best_supported"});
  EXPECT_EQ(value_at(safer, {"is_supported"}).as_boolean(), true);
  EXPECT_GT(figure(safer, "expected_step_time_s"), figure(best, "expected_step_time_s"));
}

}  // namespace
}  // namespace stepcast
