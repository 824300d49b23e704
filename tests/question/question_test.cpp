// The library answers a question as the command line does, without the command line.
#include "sim/question/question.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>

#include "sim/apps/judge/verdict/measured_run.h"
#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/scenario/checkpoint_names.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

Report answer_to(const Question& question) {
  const Library library{STEPCAST_SOURCE_DIR};
  return predict(resolve(question, library).load(library)).report;
}

TEST(Question, GetsDefaultsAndSaysWhich) {
  std::vector<Note> notes;
  const Report report = answer_to({.flags = {"model=llama3-8b", "topology=h100"},
                                   .on_note = [&](const Note& note) { notes.push_back(note); }});
  // The defaults are one node of 8 GPUs, with 4 sequences of 4,096 tokens on each.
  EXPECT_EQ(report.facts->tokens, 8 * 4 * 4096);
  ASSERT_EQ(notes.size(), 1U);
  EXPECT_EQ(notes[0].kind, Note::Kind::kAssumption);
  EXPECT_NE(notes[0].text.find("--gpus 8"), std::string::npos) << notes[0].text;
}

TEST(Question, LearnsFromMeasuredRunsAndKeepsTheirWarnings) {
  const ScratchFolder folder;
  const std::string job = R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "torchtitan",
      "plan": {"dp": 8, "zero_stage": 3}, "training": {"global_batch_size": 8, "seq_len": 8192})";
  folder.write("run.json", job + R"(, "measured": {"step_time": "1.3 s"}})");
  folder.write("broken.json", "{");
  const Report plain = answer_to({.scenario = job + "}"});
  const Report learned = answer_to({.scenario = job + "}", .measured = {folder.root().string()}});
  EXPECT_EQ(learned.step_time, plain.step_time);
  EXPECT_NEAR(learned.expected_step_time.value(), 1.3, 0.03);
  ASSERT_EQ(learned.warnings.size(), 1U);
  EXPECT_NE(learned.warnings[0].find("broken.json"), std::string::npos) << learned.warnings[0];
}

TEST(Question, ReadsADataSetAgainUnlessItSharesACache) {
  const ScratchFolder folder;
  const std::string file = folder.write("lengths.txt", "100\n200\n");
  Question question{.flags = {"model=qwen3-0.6b", "topology=h100-pcie-1",
                              "training.base_weights=unquantized", "training.lengths=" + file}};
  const Library library{STEPCAST_SOURCE_DIR};
  EXPECT_EQ(resolve(question, library).load(library).run.samples, 2);
  folder.write("lengths.txt", "100\n200\n300\n");
  EXPECT_EQ(resolve(question, library).load(library).run.samples, 3);
}

/// Returns a small scenario without its closing brace.
std::string unclosed_job(const std::string& model = "qwen3-0.6b") {
  return R"({"model": ")" + model + R"(", "topology": "dgx-h100", "plan": {"dp": 8},
      "stack": {"like": "megatron-core", "traits": {"flash_attention": false}},
      "training": {"global_batch_size": 8, "seq_len": 512})";
}

Scenario resolved_job(const Question& question) {
  const Library library{STEPCAST_SOURCE_DIR};
  return resolve(question, library).load(library);
}

TEST(Question, NullRemovesAFieldAndNothingElse) {
  const auto with = [](const Changes& sets) {
    return resolved_job({.scenario = unclosed_job() + "}", .sets = sets});
  };
  EXPECT_FALSE(with({"training.adapters.rank=null"}).training.adapters);
  EXPECT_TRUE(with({"stack.flash_attention=null"}).traits.flash_attention);
  EXPECT_EQ(with({"run=null", "run.tokens=1B"}).run.tokens, 1e9);
  EXPECT_THROW(with({R"(stack.on=["hopper"])"}), Error);
  EXPECT_THROW(with({"trainig.adapters=null"}), Error);
  EXPECT_NO_THROW(with({"rl.steps=null", "prices.terms=null", "measured.step_time=null"}));
}

TEST(Question, AnotherDeviceGetsAWarningAboutTheScenariosRent) {
  const ScenarioSource job =
      resolve({.scenario = unclosed_job() + R"(, "prices": {"price_per_gpu_hour": "3 USD/h"}})",
               .sets = {"topology.device=A100-SXM-80GB", "topology.device_profile=null"}},
              {STEPCAST_SOURCE_DIR});
  EXPECT_EQ(std::ranges::count(job.notes.warnings(), "prices_of_other_gpu", &Note::code), 1);
}

TEST(Question, ReadsTheFilesAndModelsThatTheUserMeans) {
  const ScratchFolder folder;
  folder.write("real/model.json", R"({"like": "qwen3-0.6b", "num_layers": 2})");
  folder.write("model.json", R"({"like": "qwen3-0.6b"})");
  folder.write("real/jobs/job.json", unclosed_job("../model.json") + "}");
  std::filesystem::create_directory_symlink(folder.path("real/jobs"), folder.path("link"));
  const std::string quoted = folder.write("lengths.csv", "\"512\"\n\"100\"\n\"30\"\n");
  const Scenario job = resolved_job(
      {.scenario = folder.path("link/job.json"), .flags = {"training.lengths=" + quoted}});
  EXPECT_EQ(job.model.num_layers, 2);
  EXPECT_EQ(job.run.samples, 3);
  EXPECT_EQ(shipped_model_for("Qwen-27B", {STEPCAST_SOURCE_DIR}).model, "");
  EXPECT_EQ(shipped_model_for("Qwen-3-4B", {STEPCAST_SOURCE_DIR}).model, "qwen3-4b");
}

TEST(Question, FiguresOfAnotherRunDoNotCountForTheJob) {
  const Scenario changed =
      resolved_job({.scenario = unclosed_job() +
                                R"(, "published": {"step_time": "0.2 s", "source": "a paper"}})",
                    .sets = {"stack.attention=flash2"},
                    .learns_from_scenario = true});
  EXPECT_TRUE(changed.software.measured_runs.empty());

  const ScratchFolder folder;
  std::string log;
  for (int step = 1; step <= 30; ++step)
    log += " iteration " + std::to_string(step) +
           "/ 30 | elapsed time per iteration (ms): 400.0 | global batch size: 64 |\n";
  const ScenarioSource source =
      resolve({.scenario = unclosed_job() + R"(, "measured": {"out_of_memory": true}})",
               .measured = {folder.write("other.log", log)},
               .shows_verdicts = true},
              {STEPCAST_SOURCE_DIR});
  ASSERT_EQ(source.measured->runs.size(), 2U);
  EXPECT_FALSE(source.measured->runs.back().is_superseded);
}

TEST(Question, ASearchLearnsFromAStatedPeakWithoutAStepTime) {
  const Scenario job = resolved_job(
      {.scenario = unclosed_job() +
                   R"(, "measured": {"peak_memory": "20 GiB", "memory_kind": "allocated"}})",
       .learns_from_scenario = true});
  ASSERT_EQ(job.software.measured_runs.size(), 1U);
  EXPECT_GT(job.software.measured_runs[0].memory_ratio, 1);
}

TEST(Question, AnRlJobWarnsOfUnmetRentalTerms) {
  const Library library{STEPCAST_SOURCE_DIR};
  const ScenarioSource job =
      resolve({.flags = {"model=qwen3-0.6b", "topology=h100", "rl.steps=1000"},
               .sets = {R"(prices.terms={"term": "on_demand", "max_hours": 1})"}},
              library);
  const Report report = predict_rl(job.load_rl(library)).report;
  EXPECT_EQ(std::ranges::count(report.notes, "rental_terms_not_met", &Note::code), 1);
}

TEST(Question, TheDefaultPromptIsWithinItsLimit) {
  const Library library{STEPCAST_SOURCE_DIR};
  const ScenarioSource job = resolve(
      {.flags = {"model=qwen3-0.6b", "topology=h100", "rl.prompt_lengths.max=128"}}, library);
  EXPECT_EQ(job.get("rl.prompt_lengths.mean"), "32");
  EXPECT_NO_THROW(job.load_rl(library));
}

TEST(Question, RlDefaultsFollowTheFrameworkAndTheScenario) {
  const Library library{STEPCAST_SOURCE_DIR};
  const ScenarioSource saved =
      resolve({.flags = {"model=qwen3-0.6b", "topology=h100", "stack=nemo", "rl.generation.gpus=4",
                         "rl.staleness=0", "training.adapters.targets=q_proj"}},
              library);
  // NeMo is built on Megatron-Core, whose distributed optimizer is ZeRO-1.
  EXPECT_EQ(saved.get("plan.zero_stage"), "1");
  EXPECT_EQ(saved.get("training.adapters.rank"), "32");
  const Changes flags = {"training.adapters.rank=8", "rl.generation.gpus=4"};
  EXPECT_EQ(
      resolve({.scenario = scenario_argument(saved, library), .flags = flags}, library).changes(),
      flags);
}

}  // namespace
}  // namespace stepcast
