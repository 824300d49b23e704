// Whatever `check` refuses `predict` refuses, and the other way round, in the same words.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>

#include "sim/base/file_io.h"
#include "sim/scenario/cluster.h"
#include "sim/stepcast.h"
#include "tests/support/parameter_names.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {
namespace fs = std::filesystem;

const fs::path kCorpus = fs::path(STEPCAST_SOURCE_DIR) / "tests" / "corpus";
const Library kShipped{STEPCAST_SOURCE_DIR};

std::vector<std::string> files_of(const std::vector<std::string>& folders) {
  std::vector<std::string> files;
  for (const std::string& folder : folders)
    for (const auto& entry : fs::directory_iterator(kCorpus / folder))
      if (entry.path().extension() == ".json")
        files.push_back(folder + "/" + entry.path().stem().string());
  std::sort(files.begin(), files.end());
  return files;
}

class BadScenario : public ::testing::TestWithParam<std::string> {};

TEST_P(BadScenario, IsRefusedByBothInTheSameWords) {
  // `check` cannot recognize an empty object as a scenario.
  if (GetParam() == "scenario/empty_object") GTEST_SKIP();
  const std::string file = (kCorpus / (GetParam() + ".json")).string();
  const ProgramRun checked = run_program({STEPCAST_BINARY, "check", file});
  const ProgramRun predicted = run_program({STEPCAST_BINARY, "predict", file});
  EXPECT_EQ(checked.exit_code, predicted.exit_code);
  // Only `predict` has the flags --lora and --qlora, so only it ends with advice about them.
  EXPECT_EQ(checked.err, predicted.err.substr(0, predicted.err.find(file + ": LoRA ")));
  EXPECT_EQ(checked.out, "");
}

INSTANTIATE_TEST_SUITE_P(Corpus, BadScenario,
                         ::testing::ValuesIn(files_of({"scenario", "plan", "unsupported"})),
                         plain_name);

template <typename Act>
std::string refusal(Act act) {
  try {
    act();
  } catch (const Error& error) {
    return std::to_string(static_cast<int>(error.kind())) + " " + error.what();
  }
  return "";
}

TEST(BadTopology, IsRefusedAloneAsInAScenario) {
  ScratchFolder folder;
  const std::string scenario = folder.write("scenario.json", R"({"model": "tiny-llama",
      "topology": "topology.json", "stack": "megatron-lm", "plan": {},
      "training": {"global_batch_size": 8, "seq_len": 128}})");
  for (const std::string& name : files_of({"topology"})) {
    const std::string file = folder.path("topology.json");
    write_text_file_atomically(
        file, read_text_file((kCorpus / (name + ".json")).string(), std::size_t{1} << 24));
    const std::string alone = refusal([&] { load_cluster(file, kShipped); });
    EXPECT_NE(alone, "") << name;
    EXPECT_EQ(alone, refusal([&] { load_scenario(scenario, kShipped); })) << name;
  }
}

/// The outputs of `predict` and of `check` for one scenario.
struct Answers {
  std::string predicted, checked;
};

Answers answers(const std::string& file) {
  std::optional<Scenario> scenario;
  const std::string unread = refusal([&] { scenario = load_scenario(file, kShipped); });
  if (!scenario) return {unread, unread};
  return {refusal([&] { predict(*scenario); }),
          refusal([&] { check(*scenario, build_programs(*scenario)); })};
}

std::string scenario_text(const std::string& topology, const std::string& stack,
                          const std::string& plan, const std::string& precision,
                          const std::string& more) {
  return R"({"model": "tiny-llama", "topology": ")" + topology + R"(", "stack": ")" + stack +
         R"(", "plan": )" + plan +
         R"(, "training": {"global_batch_size": 8, "seq_len": 128, "precision": ")" + precision +
         "\"}" + more + "}";
}

// Each file is valid alone, but some combinations are infeasible or not supported.
TEST(GeneratedScenarios, AreRefusedByBothInTheSameWords) {
  ScratchFolder folder;
  std::set<std::string> said;
  const auto expect_agreement = [&](const std::string& text) {
    const Answers both = answers(folder.write("scenario.json", text));
    EXPECT_EQ(both.predicted, both.checked) << text;
    said.insert(both.predicted.substr(0, 1));
  };
  for (const char* topology : {"dgx-h100", "dgx1-v100-16g", "l40s-4", "cpu-2-shared-4", "h200-1"})
    for (const char* stack : {"megatron-lm", "nanotron", "stepcast-live"})
      for (const char* precision : {"fp32", "tf32", "fp16", "bf16", "fp8"})
        expect_agreement(scenario_text(topology, stack, R"({"tp": 2, "dp": 2})", precision, ""));
  for (const char* algorithm : {"ring", "tree", "nvls", "nvlstree", "sharp", "pat", "torus",
                                "halving_doubling", "hierarchical"})
    for (const char* plan : {R"({"tp": 2, "dp": 2})", R"({"tp": 4, "dp": 4})"})
      for (const char* topology : {"dgx-h100", "dgx-a100-80g"})
        expect_agreement(scenario_text(topology, "megatron-lm", plan, "bf16",
                                       R"(, "collectives": {"algorithm": {"all_reduce": ")" +
                                           std::string(algorithm) + "\"}}"));
  // The scenarios include valid, infeasible (exit code 4) and unsupported (exit code 6) ones.
  EXPECT_EQ(said, (std::set<std::string>{"", "4", "6"}));
}

// A program that embeds stepcast changes scenarios after they were read.
TEST(ChangedScenario, IsRefusedByTheLibraryAsByTheCommandLine) {
  ScratchFolder folder;
  const auto text = [](const std::string& num_gpus) {
    return scenario_text("dgx-h100", "megatron-lm", R"({"tp": 2, "dp": 4})", "bf16",
                         ", \"num_gpus\": " + num_gpus);
  };
  Scenario scenario = load_scenario(folder.write("scenario.json", text("8")), kShipped);
  scenario.num_gpus = 16;
  const std::string said = refusal([&] { predict(scenario); });
  EXPECT_TRUE(said.starts_with("4 " + folder.path("scenario.json") +
                               ": plan: tp * pp * dp = 2 * 1 * 4 = 8 must be num_gpus = 16"))
      << said;
  const ProgramRun ran =
      run_program({STEPCAST_BINARY, "predict", folder.write("scenario.json", text("16"))});
  EXPECT_EQ(ran.exit_code, 4);
  EXPECT_NE(ran.err.find("= 8 must be num_gpus = 16"), std::string::npos) << ran.err;
}

}  // namespace
}  // namespace stepcast
