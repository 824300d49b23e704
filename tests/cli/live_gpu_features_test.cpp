// stepcast live --device cuda runs the features that it runs on CPUs, on emulated GPUs.
#include <gtest/gtest.h>

#include <cmath>

#include "sim/base/json_document.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

/// The JSON members that a feature adds to a scenario and its parts.
struct LiveFeature {
  std::string name, plan = {}, training = {}, scenario = {};
  std::string model = R"(, "max_positions": 8)";
  std::string gpus = "2";
};

std::vector<double> losses_on_device(const std::string& scenario, const std::string& device) {
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "live", scenario, "--steps", "2", "--device", device, "--json"},
                  {.environment = {std::string("STEPCAST_CUDA_MODULE=") + STEPCAST_EMULATED_MODULE,
                                   "STEPCAST_EMULATED_GPUS=4"}});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  std::vector<double> losses;
  if (run.exit_code != 0) return losses;
  const JsonDocument document = parse_json(run.out, "stdout");
  for (const JsonValue& loss : document.root().member("losses")->elements())
    losses.push_back(loss.as_number().value_or(NAN));
  return losses;
}

TEST(LiveGpuFeatures, TrainToTheLossesOfCpuRanks) {
  const ScratchFolder folder;
  folder.write("teacher.json", R"({"name": "Teacher", "source": "made for a test", "num_layers": 1,
      "hidden_size": 32, "num_heads": 2, "vocab_size": 64, "max_positions": 8})");
  const LiveFeature features[] = {
      {.name = "LoRA", .training = R"(, "adapters": {"rank": 2, "targets": "all_linear"})"},
      {.name = "DPO", .training = R"(, "objective": "dpo")"},
      {.name = "packed", .training = R"(, "lengths": [2, 5], "batching": "packed")"},
      {.name = "distillation", .scenario = R"(, "teacher": {"model": "teacher.json"})"},
      {.name = "all-gather", .plan = R"(, "cp": 2)"},
      {.name = "ring", .plan = R"(, "cp": 2, "cp_exchange": "ring")"},
      {.name = "Ulysses", .plan = R"(, "cp": 2, "cp_exchange": "ulysses")"},
      {.name = "two levels",
       .plan = R"(, "cp": 4, "cp_exchange": "two_level", "cp_heads": 2)",
       .gpus = "4"},
      {.name = "window", .model = R"(, "max_positions": 8, "layers": [{"sliding_window": 3}])"},
      {.name = "MLA",
       .model =
           R"(, "position_embedding": "rotary", "linear_bias": false, "kv_lora_rank": 8, "qk_nope_head_dim": 4, "qk_rope_head_dim": 2, "v_head_dim": 4)"},
      {.name = "offload", .plan = R"(, "zero_stage": 1, "offload": "optimizer")"},
      {.name = "2:4", .training = R"(, "sparsity": "2:4")"},
      {.name = "QAT", .training = R"(, "fake_quantization": {"weights": "int4", "group": 8})"}};
  for (const LiveFeature& feature : features) {
    SCOPED_TRACE(feature.name);
    folder.write("student.json",
                 R"({"name": "Student", "source": "made for a test", "num_layers": 1,
        "hidden_size": 16, "num_heads": 2, "vocab_size": 64)" +
                     feature.model + "}");
    const std::string scenario = folder.write(
        "scenario.json",
        R"({"model": "student.json", "topology": "dgx-h100", "stack": "stepcast-live",
            "plan": {"micro_batch_size": 1)" +
            feature.plan +
            R"(}, "training": {"global_batch_size": 2, "seq_len": 8, "precision": "fp32")" +
            feature.training + "}" + feature.scenario + R"(, "num_gpus": )" + feature.gpus + "}");
    const std::vector<double> on_cpus = losses_on_device(scenario, "cpu"),
                              on_gpus = losses_on_device(scenario, "cuda");
    ASSERT_EQ(on_cpus.size(), 2u);
    ASSERT_EQ(on_gpus.size(), 2u);
    // Each loss sums logarithms near log(64) = 4.2, where FP32 numbers are 4.8e-7 apart.
    for (std::size_t i = 0; i < 2; ++i) EXPECT_NEAR(on_gpus[i], on_cpus[i], 2e-6);
  }
}

}  // namespace
}  // namespace stepcast
