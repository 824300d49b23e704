// The scenario fields that tables of measurements rely on, through the commands that users run.
#include <gtest/gtest.h>

#include "sim/base/copy_json.h"
#include "sim/base/json_document.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

JsonDocument json_of(std::vector<std::string> words) {
  words.insert(words.begin(), STEPCAST_BINARY);
  words.emplace_back("--json");
  const ProgramRun run = run_program(words);
  EXPECT_EQ(run.exit_code, 0) << run.err;
  return parse_json(run.out, "stdout");
}

double number(const JsonValue& object, const char* key) {
  return member_at(object, key).value().as_number().value();
}

bool warns_of(const JsonValue& result, const std::string& words) {
  return json_or_text(result.member("warnings").value()).find(words) != std::string::npos;
}

/// Returns the time of the entry of `compute` or `idle` with that name, or 0.
double share(const JsonValue& result, const char* list, const std::string& name) {
  for (const JsonValue& entry : result.member(list).value().elements())
    if (entry.member("name")->as_string() == name) return number(entry, "time_s");
  return 0;
}

const std::string kOnRacks = R"({"model": "qwen3-30b-a3b", "topology": "gb200-nvl72",
  "stack": "megatron-core", "num_gpus": 128, "plan": {"dp": 128, "ep": 64, "zero_stage": 1},
  "training": {"global_batch_size": 128, "seq_len": 4096}, "run": {"tokens": 1e9, "failures": "none"},
  "prices": {"price_per_gpu_hour": "3600 USD/h"}})";

// Each GPU costs a dollar a second, and two racks have 144.
TEST(Placement, IdleGpusArePaidFor) {
  const JsonValue result = json_of({"predict", kOnRacks}).root();
  EXPECT_EQ(number(result, "gpus_per_node"), 64);
  EXPECT_EQ(number(result, "idle_gpus"), 16);
  EXPECT_NEAR(number(result, "rent_per_step_usd") / number(result, "expected_step_time_s"), 144,
              1e-6);
  const JsonValue run = result.member("run").value();
  EXPECT_NEAR(number(run, "rent_usd") / number(run, "time_s"), 144, 1e-6);
  EXPECT_FALSE(warns_of(result, "straddle"));

  const JsonValue full =
      json_of({"predict", kOnRacks, "--set", "placement.gpus_per_node=72"}).root();
  EXPECT_NEAR(number(full, "rent_per_step_usd") / number(full, "expected_step_time_s"), 128, 1e-6);
  EXPECT_GT(number(full, "simulated.step_time_s"), 1.2 * number(result, "simulated.step_time_s"));
  EXPECT_TRUE(warns_of(full, "straddle")) << "an expert-parallel group straddles the racks";
}

TEST(Placement, GroupsLargerThanANodeAreWarnedOf) {
  const JsonValue result = json_of({"predict", kOnRacks, "--set", "topology=dgx-b200"}).root();
  EXPECT_TRUE(warns_of(result, "(ep = 64) are larger than a node"));
}

// On 144 GPUs, ep = 8 fills two racks and ep = 16 needs three.
TEST(Placement, ASearchPlacesEachPlanAsPredictDoes) {
  ScratchFolder folder;
  const std::string file = folder.write("racks.json", R"({"model": "qwen3-30b-a3b",
    "topology": "gb200-nvl72", "stack": "megatron-core", "num_gpus": 144,
    "plan": {"dp": 144, "ep": 16, "zero_stage": 1, "recompute": "none"},
    "training": {"global_batch_size": 144, "seq_len": 4096}})");
  const JsonValue predicted = json_of({"predict", file}).root();
  ASSERT_EQ(number(predicted, "idle_gpus"), 24);
  const JsonValue own =
      json_of({"search", file, "--fix", "tp,pp,zero_stage,recompute"}).root().member("own").value();
  for (const char* key : {"simulated.step_time_s", "rent_per_step_usd"})
    EXPECT_NEAR(number(own, key) / number(predicted, key), 1, 1e-6) << key;
}

// The slowest of eight GPUs is 1.42 standard deviations slower than the mean.
TEST(GpuSpeedVariation, KernelsRunAtThePaceOfTheSlowestGpu) {
  const JsonValue even = json_of({"predict", "gpt-22b-8xa100-full"}).root();
  const JsonValue varied =
      json_of({"predict", "gpt-22b-8xa100-full", "--set", "gpu_speed_variation=0.1"}).root();
  EXPECT_NEAR(share(varied, "compute", "gemm") / share(even, "compute", "gemm"), 1.142, 0.005);
}

// One node loads 2 of the batch's 4 sequences in a second.
TEST(DataLoader, LimitsTheStepInEveryCommand) {
  ScratchFolder folder;
  const auto scenario = [&](const std::string& rate) {
    return folder.write("loader.json", R"({"model": "gpt2-small", "topology": "dgx-h100",
      "stack": "pytorch", "plan": {"dp": 4}, "training": {"global_batch_size": 4, "seq_len": 512},
      "data_loader": {"samples_per_s_per_node": )" +
                                           rate + "}}");
  };
  const JsonValue fast = json_of({"predict", scenario("1e9")}).root();
  EXPECT_EQ(share(fast, "idle", "waiting for the data loader"), 0);
  const JsonValue slow = json_of({"predict", scenario("2")}).root();
  EXPECT_EQ(number(slow, "simulated.step_time_s"), 2);
  EXPECT_NEAR(share(slow, "idle", "waiting for the data loader"),
              2 - number(fast, "simulated.step_time_s"), 1e-9);
  EXPECT_EQ(number(json_of({"explain", scenario("2")}).root(), "simulated.step_time_s"), 2);
  EXPECT_EQ(
      number(*json_of({"search", scenario("2")}).root().member("own"), "simulated.step_time_s"), 2);
}

// BERT-large's logits take 2 * 1024 * 30522 FLOPs a token, three times in a step. Masking a quarter
// of 2 * 512 tokens saves them for 768 tokens.
TEST(MaskedTokens, LogitsAreComputedForTheMaskedTokensOnly) {
  const auto flops = [](const std::string& fraction) {
    const std::string scenario = R"({"model": "bert-large", "topology": "dgx-h100",
      "stack": "megatron-core", "plan": {"tp": 2, "sequence_parallel": true, "micro_batch_size": 2},
      "training": {"global_batch_size": 2, "seq_len": 512}})";
    const JsonValue result =
        json_of({"predict", scenario, "--set", "model.masked_token_fraction=" + fraction}).root();
    return 2 * number(result, "simulated.model_flops_per_gpu_per_s") *
           number(result, "simulated.step_time_s");
  };
  EXPECT_NEAR((flops("1") - flops("0.25")) / (3.0 * 2 * 1024 * 30522 * 768), 1, 1e-6);
}

TEST(WrittenScenarios, ArePredictedAndValidatedAsTheirRows) {
  ScratchFolder folder;
  folder.write("mine.json", R"({"name": "mine", "num_layers": 4, "hidden_size": 512,
    "num_heads": 8, "vocab_size": 1024, "max_positions": 512})");
  const std::string table = folder.write(
      "runs.csv",
      "id,framework,cluster,n_gpus,model,seq_len,precision,tp,pp,global_batch_size,step_time_s,"
      "outcome\n"
      "../a,megatron-core,dgx-h100,2,mine.json,512,bf16,2,1,8,0.05,\n"
      "../a,megatron-core,dgx-h100,2,mine.json,512,bf16,1,2,8,0.04,\n"
      "b,megatron-core,dgx-h100,2,mine.json,512,bf16,1,1,8,,oom\n");
  const std::string out = folder.path("out");
  const JsonValue rows = json_of({"validate", table, "--write-scenarios", out}).root();
  const JsonValue second = rows.member("results")->elements()[1];
  EXPECT_EQ(number(json_of({"predict", out + "/_._a+2.json"}).root(), "simulated.step_time_s"),
            number(second, "predicted_s"));

  const std::string clash = folder.write(
      "clash.csv",
      "id,framework,cluster,n_gpus,model,seq_len,precision,tp,pp,global_batch_size,step_time_s\n"
      "mine,megatron-core,dgx-h100,2,mine.json,512,bf16,2,1,8,0.05\n");
  const ProgramRun refused = run_program(
      {STEPCAST_BINARY, "validate", clash, "--write-scenarios", folder.root().string()});
  EXPECT_EQ(refused.exit_code, 2) << "the row's scenario would replace its model";

  folder.write("out/notes.json", "{}");
  const JsonValue files = json_of({"validate", out}).root();
  EXPECT_EQ(files.member("kind")->as_string(), "scenarios");
  EXPECT_EQ(number(files, "predicted"), 3);
  EXPECT_EQ(files.member("skipped")->elements().size(), 1U);
  EXPECT_EQ(number(*files.member("error"), "mean_abs"), number(*rows.member("error"), "mean_abs"));
  EXPECT_EQ(number(*files.member("oom"), "accuracy"), number(*rows.member("oom"), "accuracy"));
}

TEST(WrittenScenarios, AFolderWithoutScenariosIsAnError) {
  ScratchFolder folder;
  const ProgramRun run = run_program({STEPCAST_BINARY, "validate", folder.root().string()});
  EXPECT_EQ(run.exit_code, 3);
  EXPECT_NE(run.err.find("no .json file"), std::string::npos) << run.err;
}

}  // namespace
}  // namespace stepcast
