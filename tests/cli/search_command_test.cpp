// stepcast search and predict --tokens, as a user runs them.
#include <gtest/gtest.h>

#include <string>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

/// A small model without a plan, on a node of 8 GPUs.
std::string question(const std::string& sizes, const std::string& rest = "") {
  return R"({"name": "question", "model": {"name": "small", "num_layers": 4, "num_heads": 8, )" +
         sizes + R"(, "vocab_size": 32000, "position_embedding": "rotary"},
    "topology": "dgx-a100-80g", "num_gpus": 8, "stack": "megatron-lm-2022", )" +
         rest + R"("training": {"global_batch_size": 8, "seq_len": 2048}})";
}

ProgramRun search(const std::string& scenario, std::vector<std::string> options = {}) {
  ScratchFolder folder;
  std::vector<std::string> words = {STEPCAST_BINARY, "search",
                                    folder.write("question.json", scenario)};
  words.insert(words.end(), options.begin(), options.end());
  return run_program(words);
}

TEST(SearchCommand, FindsAPlanThatPredictTakesAndTimesAlike) {
  const ProgramRun run = search(question(R"("hidden_size": 4096)"), {"--json"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonDocument document = parse_json(run.out, "stdout");
  const JsonValue best = document.root().member("plans")->elements().front();
  std::string plan = "\"plan\": {";
  const JsonValue fields = *best.member("plan");
  for (const std::string& key : fields.keys()) {
    const JsonValue value = *fields.member(key);
    plan += (plan.back() == '{' ? "\"" : ", \"") + key +
            "\": " + (value.is_string() ? "\"" + *value.as_string() + "\"" : value.excerpt());
  }
  ScratchFolder folder;
  const ProgramRun predicted = run_program(
      {STEPCAST_BINARY, "predict",
       folder.write("s.json", question(R"("hidden_size": 4096)", plan + "}, ")), "--json"});
  ASSERT_EQ(predicted.exit_code, 0) << predicted.err;
  EXPECT_EQ(parse_json(predicted.out, "stdout").root().member("expected_step_time_s")->as_number(),
            best.member("expected_step_time_s")->as_number());
}

TEST(SearchCommand, SaysOnHowManyGpusAPlanFits) {
  const ProgramRun run = search(question(R"("hidden_size": 65536)"), {"--gpus", "8,4"});
  EXPECT_EQ(run.exit_code, 4);
  EXPECT_NE(run.err.find("no plan fits in memory on 8 GPUs; one fits on "), std::string::npos)
      << run.err;
}

TEST(SearchCommand, SearchesARepeatedGpuCountOnce) {
  const auto plans = [](const std::string& gpus) {
    const ProgramRun run =
        search(question(R"("hidden_size": 4096)"), {"--gpus", gpus, "--top", "1000", "--json"});
    return parse_json(run.out, "stdout").root().member("plans")->elements().size();
  };
  EXPECT_EQ(plans("1,1"), plans("1"));
}

TEST(SearchCommand, RefusesToVaryAnRlJob) {
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "search", "--model", "qwen3-0.6b", "--rl", "grpo", "--topology",
                   "h100", "--vary", "oversubscription=1,2"});
  EXPECT_EQ(run.exit_code, 6);
  EXPECT_NE(run.err.find("--vary is not supported for RL"), std::string::npos) << run.err;
}

TEST(SearchCommand, TellsWhyNotAnotherPlan) {
  const ProgramRun run =
      search(question(R"("hidden_size": 4096)"), {"--why", "tp 8, recompute full"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.out.find("% worse than the"), std::string::npos) << run.out;
  EXPECT_NE(run.out.find("best: TP 8, "), std::string::npos) << run.out;
}

TEST(SearchCommand, KeepsFixedFieldsWhenItTellsWhyNot) {
  const ProgramRun run =
      search(question(R"("hidden_size": 4096)"), {"--tp", "4", "--why", "recompute full"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.out.find("best: TP 4, "), std::string::npos) << run.out;
}

TEST(SearchCommand, RefusesWhatItCannotRead) {
  const std::string small = question(R"("hidden_size": 4096)");
  EXPECT_EQ(search(small, {"--why", "tp many"}).exit_code, 2);
  EXPECT_EQ(search(small, {"--fix", "tensor"}).exit_code, 2);
  EXPECT_EQ(search(small, {"--gpus", "8,many"}).exit_code, 2);
  EXPECT_EQ(search(small, {"--free", "experts"}).exit_code, 2);
  EXPECT_EQ(search(small, {"--gpus", "1000000"}).exit_code, 4);
}

TEST(SearchCommand, ComparesTheShippedOffers) {
  const std::string offers = STEPCAST_SOURCE_DIR "/scenarios/offers/example.json";
  const std::string small = question(R"("hidden_size": 4096)");
  ScratchFolder folder;
  const std::string csv = folder.path("offers.csv"), page = folder.path("offers.html");
  const ProgramRun run = search(small, {"--offers", offers, "--tokens", "1e11", "--today",
                                        "2026-07-01", "--csv", csv, "--report", page, "--verbose"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.out.find(" USD of capital buy the nodes"), std::string::npos) << run.out;
  EXPECT_NE(read_text_file(csv, 1 << 20).find("\nh100-owned,owned,"), std::string::npos);
  EXPECT_NE(read_text_file(page, 1 << 20).find("(h100-owned)</td>"), std::string::npos);
  EXPECT_NE(run.out.find("h200-on-demand: 2026-03-17, 106 days old,"), std::string::npos)
      << run.out;
  EXPECT_NE(run.out.find("h100-owned, 8 GPUs: cheaper than "), std::string::npos) << run.out;
  EXPECT_EQ(run_program({STEPCAST_BINARY, "check", offers}).exit_code, 0);
  EXPECT_EQ(search(small, {"--offers", offers}).exit_code, 3) << "nobody says how many tokens";
  EXPECT_EQ(search(small, {"--offers", offers, "--goal", "rent"}).exit_code, 2);
  EXPECT_EQ(search(small, {"--offers", offers, "--tokens", "1e11", "--today", "now"}).exit_code, 2);
  const std::string few = folder.write(
      "few.json", R"({"name": "few", "topology": "dgx-h100", "term": "on_demand", "max_gpus": 1,
                      "price_per_gpu_hour": "3 USD/h", "valid_on": "2026-06-01", "source": "a letter"})");
  EXPECT_EQ(search(small, {"--offers", few, "--tokens", "1e11"}).exit_code, 4) << "none is enough";
}

TEST(SearchCommand, AnswersAStudyAndKeepsItsAnswers) {
  ScratchFolder folder;
  folder.write("s.json", question(R"("hidden_size": 4096)"));
  const std::string study =
      folder.write("study.json", R"({"scenario": "./s.json", "vary": {"num_gpus": [4, 8]}})");
  const auto answer = [&](std::vector<std::string> options) {
    std::vector<std::string> words = {STEPCAST_BINARY, "search", study, "--json"};
    words.insert(words.end(), options.begin(), options.end());
    return run_program(words);
  };
  const ProgramRun whole = answer({});
  ASSERT_EQ(whole.exit_code, 0) << whole.err;
  const std::string store = folder.path("answers.sqlite");
  const ProgramRun part = answer({"--store", store, "--shard", "0/2"});
  if (part.exit_code == 6) GTEST_SKIP() << part.err;
  ASSERT_EQ(part.exit_code, 0) << part.err;
  EXPECT_NE(answer({"--store", store, "--merge"}).out.find("\"answer\": null"), std::string::npos);
  EXPECT_EQ(answer({"--store", store, "--shard", "1/2"}).exit_code, 0);
  EXPECT_EQ(answer({"--store", store, "--merge"}).out, whole.out);
  EXPECT_EQ(answer({"--shard", "0/2"}).exit_code, 2) << "nobody would find its answers";
  EXPECT_EQ(answer({"--gpus", "8"}).exit_code, 2);
  EXPECT_EQ(answer({"--store", folder.path("no/answers.sqlite")}).exit_code, 5);
}

TEST(ExplainCommand, SaysWhatWouldHaveToBeTrueForAnotherPlan) {
  const ProgramRun run = run_program(
      {STEPCAST_BINARY, "explain", "gpt-22b-8xa100-full", "--against", "recompute selective"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.out.find("longer than \"with recompute selective\".\n\n  faster: with recompute"),
            std::string::npos)
      << run.out;
}

// Without recomputation, this model exceeds 80 GB [Korthikanti et al. 2022, figure 1].
TEST(ExplainCommand, SaysThatThePlanDoesNotFit) {
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "explain", "gpt-22b-8xa100-full", "--recompute", "none"});
  EXPECT_NE(run.out.find("does not fit"), std::string::npos) << run.out;
}

TEST(PredictCommand, KeepsAQuotation) {
  ScratchFolder folder;
  const std::string quote = folder.path("quote.json");
  const ProgramRun frozen =
      run_program({STEPCAST_BINARY, "predict", "gpt-22b-8xa100-full", "--freeze", quote});
  ASSERT_EQ(frozen.exit_code, 0) << frozen.err;
  const ProgramRun again = run_program({STEPCAST_BINARY, "predict", quote});
  EXPECT_NE(again.out.find(": the same today."), std::string::npos) << again.out;
  const ProgramRun other =
      run_program({STEPCAST_BINARY, "predict", quote, "--set", "stack.gemm_efficiency=0.5"});
  EXPECT_NE(other.out.find("its inputs have changed since."), std::string::npos) << other.out;
}

TEST(PredictCommand, GoesToTheLastToken) {
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "predict", "gpt-22b-8xa100-full", "--tokens", "1e9", "--json"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonDocument document = parse_json(run.out, "stdout");
  const JsonValue whole = *document.root().member("run");
  const auto seconds = [&](const char* key) { return *whole.member(key)->as_number(); };
  const double step = *document.root().member("expected_step_time_s")->as_number();
  EXPECT_NEAR(seconds("training_s") / (seconds("steps") * step), 1, 1e-9);
  EXPECT_NEAR(seconds("training_s") + seconds("saving_s") + seconds("repeated_s") +
                  seconds("restarts_s") + seconds("planned_stops_s") + seconds("allowance_s"),
              seconds("time_s"), 1e-6 * seconds("time_s"));
}

}  // namespace
}  // namespace stepcast
