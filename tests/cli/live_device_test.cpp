// stepcast live --device: on emulated GPUs, which are loaded as real ones are, and where there are
// none.
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <map>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/scenario.h"
#include "tests/support/rounding.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const std::string kEmulated = std::string("STEPCAST_CUDA_MODULE=") + STEPCAST_EMULATED_MODULE;

/// Two ranks of a model that an emulated GPU trains within a second.
class LiveDevice : public testing::Test {
 protected:
  ProgramRun live(const std::vector<std::string>& more,
                  const std::vector<std::string>& environment = {kEmulated},
                  const std::string& steps = "2") const {
    std::vector<std::string> arguments = {STEPCAST_BINARY, "live", scenario_};
    if (std::ranges::find(more, "--compare") == more.end())  // which has rounds
      arguments.insert(arguments.end(), {"--steps", steps});
    arguments.insert(arguments.end(), more.begin(), more.end());
    return run_program(arguments, {.environment = environment});
  }

  /// How far rounding may part losses.
  double rounding(double first_loss) const {
    const Scenario scenario = load_scenario(scenario_, find_library());
    return first_loss * rounding_of_training(scenario.model, scenario.training);
  }

 private:
  std::string write_scenario() const {
    folder_.write("micro.json", R"({
        "name": "Micro GPT", "source": "made for a test", "num_layers": 1, "hidden_size": 32,
        "num_heads": 2, "vocab_size": 64, "max_positions": 16})");
    return folder_.write("two.json", R"({
        "model": "micro.json", "topology": "dgx-h100", "num_gpus": 2, "stack": "stepcast-live",
        "plan": {"tp": 2, "micro_batch_size": 1},
        "training": {"global_batch_size": 2, "seq_len": 16, "precision": "fp32"}})");
  }

  ScratchFolder folder_;
  std::string scenario_ = write_scenario();
};

std::vector<double> losses(const ProgramRun& run) {
  const JsonDocument document = parse_json(run.out, "stdout");
  std::vector<double> losses;
  for (const JsonValue& loss : document.root().member("losses")->elements())
    losses.push_back(loss.as_number().value_or(NAN));
  return losses;
}

std::string device_of(const ProgramRun& run) {
  return parse_json(run.out, "stdout").root().member("device")->as_string().value_or("");
}

TEST_F(LiveDevice, RanksThatShareAGpuOrHaveTheirOwnTrainAsOnCores) {
  const ProgramRun cores = live({"--device", "cpu", "--json"});
  ASSERT_EQ(cores.exit_code, 0) << cores.err;
  EXPECT_EQ(device_of(cores), "cores");
  for (const char* gpus : {"1", "2"}) {
    const ProgramRun run = live({"--device", "cuda", "--json"},
                                {kEmulated, std::string("STEPCAST_EMULATED_GPUS=") + gpus});
    ASSERT_EQ(run.exit_code, 0) << run.err;
    EXPECT_EQ(device_of(run), std::string(gpus) + " x emulated GPU");
    ASSERT_EQ(losses(run).size(), 2u);
    for (std::size_t i = 0; i < 2; ++i)
      EXPECT_NEAR(losses(run)[i], losses(cores)[i], rounding(losses(cores)[0]));
  }
}

// The topology is of H100s.
TEST_F(LiveDevice, AutoTakesWhatTheTopologyHas) {
  const ProgramRun run = live({"--json"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_EQ(device_of(run), "1 x emulated GPU");
  const ProgramRun none = live({}, {kEmulated, "STEPCAST_EMULATED_GPUS=0"});
  EXPECT_EQ(none.exit_code, 6);
  EXPECT_NE(none.err.find("two.json: the topology uses H100-SXM-80GB, and no GPU can be used: no "
                          "CUDA-capable device is detected"),
            std::string::npos)
      << none.err;
  EXPECT_NE(none.err.find("--device cpu"), std::string::npos) << none.err;
}

TEST_F(LiveDevice, WhatIsMissingIsSaid) {
  const auto expect_said = [&](const ProgramRun& run, int code, const std::string& text) {
    EXPECT_EQ(run.exit_code, code);
    EXPECT_NE(run.err.find(text), std::string::npos) << run.err;
  };
  const std::vector<std::string> cuda = {"--device", "cuda"};
  expect_said(live(cuda, {"STEPCAST_CUDA_MODULE=/nowhere/module.so"}), 6,
              "this build has no GPU module (/nowhere/module.so)");
  expect_said(live(cuda, {"STEPCAST_CUDA_MODULE=/etc/passwd"}), 6, "can't be loaded");
  expect_said(live(cuda, {kEmulated, "STEPCAST_EMULATED_GPUS=0"}), 6, "no CUDA-capable device");
  expect_said(live(cuda, {kEmulated, "STEPCAST_EMULATED_GPUS=-1"}), 6,
              "no NVIDIA driver is installed");
  expect_said(live(cuda, {kEmulated, "STEPCAST_EMULATED_GPUS=-2"}), 6,
              "the NVIDIA driver supports CUDA up to 11.8, and this build has CUDA 13.0");
  const ProgramRun turing = live({"--compare"}, {kEmulated, "STEPCAST_EMULATED_NAME=Tesla T4",
                                                 "STEPCAST_EMULATED_CAPABILITY=75"});
  expect_said(turing, 6, "Tesla T4 has compute capability 7.5");
  expect_said(live({"--device", "cuda", "--reference"}), 2, "--reference");
  expect_said(live({"--device", "gpu"}), 2, "gpu");
}

TEST_F(LiveDevice, MemoryIsComparedWithWhatIsFreeBeforeAnyRankStarts) {
  const ProgramRun run =
      live({"--device", "cuda"}, {kEmulated, "STEPCAST_EMULATED_MEMORY=1207959552"});
  EXPECT_EQ(run.exit_code, 4);
  EXPECT_NE(
      run.err.find("GPU 0 (emulated GPU) has 1.12 GiB of its 1.12 GiB free, and 2 ranks on it "
                   "need"),
      std::string::npos)
      << run.err;
  const std::vector<std::string> two = {kEmulated, "STEPCAST_EMULATED_MEMORY=1207959552",
                                        "STEPCAST_EMULATED_GPUS=2"};
  const ProgramRun own = live({"--device", "cuda", "--through-host"}, two);
  EXPECT_EQ(own.exit_code, 0) << own.err;
  // With NCCL: 1 GiB, and 690 MB for each of the tensor and the model group.
  const ProgramRun nccl = live({"--device", "cuda"}, two);
  EXPECT_EQ(nccl.exit_code, 4);
  EXPECT_NE(nccl.err.find("libraries take up to 2.29 GiB"), std::string::npos) << nccl.err;
}

const std::vector<std::string> kL4 = {kEmulated, "STEPCAST_EMULATED_NAME=NVIDIA L4",
                                      "STEPCAST_EMULATED_SMS=58",
                                      "STEPCAST_EMULATED_MEMORY=23659151360"};

TEST_F(LiveDevice, AScenarioThatIsTooLargeForThisGpuNamesOneThatFits) {
  for (const char* large : {"live-gpu-7b-recompute", "live-gpu-350m"}) {
    const ProgramRun run =
        run_program({STEPCAST_BINARY, "live", large, "--compare"}, {.environment = kL4});
    EXPECT_EQ(run.exit_code, 4);
    EXPECT_NE(run.err.find("GPU 0 (NVIDIA L4) has 22.0 GiB"), std::string::npos) << run.err;
    EXPECT_NE(run.err.find("The scenario live-gpu-125m fits here"), std::string::npos) << run.err;
  }
}

// CUDA's context leaves about 7.2 GiB of an 8 GB card.
TEST_F(LiveDevice, AShippedScenarioFitsInTheSmallestCards) {
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "live", "live-gpu-125m"},
                  {.environment = {kEmulated, "STEPCAST_EMULATED_MEMORY=7730000000"}});
  EXPECT_EQ(run.exit_code, 4);
  EXPECT_NE(run.err.find("The scenario live-gpu-135m-llama fits here"), std::string::npos)
      << run.err;
  EXPECT_EQ(run.err.find("other processes"), std::string::npos) << run.err;
}

TEST_F(LiveDevice, ATraceMayNotReplaceTheCheckpoint) {
  const ScratchFolder folder;
  const std::string file = folder.write("model.safetensors", "an earlier checkpoint");
  const ProgramRun run = live({"--device", "cpu", "--save", file, "--trace", file});
  EXPECT_EQ(run.exit_code, 2) << run.err;
  EXPECT_EQ(read_file_bytes(file, 1024), "an earlier checkpoint");
}

TEST_F(LiveDevice, AComparisonSaysWhichGpusAndLinksItIsFor) {
  std::vector<std::string> two = kL4;
  two.insert(two.end(), {"STEPCAST_EMULATED_GPUS=2", "STEPCAST_CACHE_MIB=1"});
  const ProgramRun moved = live({"--compare", "--rounds", "2", "--json"}, two);
  ASSERT_EQ(moved.exit_code, 0) << moved.err;
  for (const char* text : {"is for H100-SXM-80GB, but this machine has NVIDIA L4",
                           "those of topology l4-8: PCIe", R"("exchange": "nccl")"})
    EXPECT_NE(moved.out.find(text), std::string::npos) << moved.out;
  const ProgramRun shared = live({"--json"}, kL4);
  for (const char* text : {"is for 2 GPUs, but its ranks run on 1", R"("exchange": "host")"})
    EXPECT_NE(shared.out.find(text), std::string::npos) << shared.out;

  two.emplace_back("STEPCAST_EMULATED_NAME=NVIDIA A100-PCIE-40GB");  // It has no device file.
  const ProgramRun card = live({"--compare", "--rounds", "2", "--json"}, two);
  EXPECT_NE(card.out.find("those of topology a100-pcie-8: PCIe"), std::string::npos)
      << card.out << card.err;
}

// Emulated kernels take any time; that they are timed on the memory of the GPU, and the step is
// predicted from them, is what counts.
TEST_F(LiveDevice, StepsAreComparedWithKernelsOfTheSameGpu) {
  const ProgramRun run = live({"--device", "cuda", "--compare", "--rounds", "2", "--json"},
                              {kEmulated, "STEPCAST_CACHE_MIB=1"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonDocument document = parse_json(run.out, "stdout");
  const JsonValue comparison = *document.root().member("comparison");
  if (!*comparison.member("measurable")->as_boolean())
    GTEST_SKIP() << *comparison.member("reason")->as_string();
  EXPECT_GT(*comparison.member("predicted_step_time_s")->as_number(), 0);
  EXPECT_GT(*comparison.member("measured_step_time_s")->as_number(), 0);
  EXPECT_GT(comparison.member("classes")->elements().size(), 3u);
  EXPECT_GE(comparison.member("exposed")->elements().size(), 1u);
  // The utilization is that of the measured step.
  const double measured = *comparison.member("measured_step_time_s")->as_number();
  const double flops = *document.root().member("model_flops_per_step")->as_number();
  EXPECT_NEAR(*document.root().member("model_flops_per_s")->as_number() * measured, flops,
              1e-9 * flops);
}

// One layer of hidden size 32, 2 sequences of 16 tokens: forward has 2 * 2 * 16 * (4 * 32^2 + 2 *
// 16 * 32 + 8 * 32^2 + 32 * 64) FLOPs, and training three times as many.
TEST_F(LiveDevice, UtilizationIsOfTheGpusThatRanksUseAsTheirDriverNamesThem) {
  constexpr double kFlops = 3.0 * 2 * 2 * 16 * (12 * 1024 + 1024 + 2048);
  const std::vector<std::string> h100 = {kEmulated, "STEPCAST_EMULATED_NAME=NVIDIA H100 80GB HBM3",
                                         "STEPCAST_EMULATED_SMS=132",
                                         "STEPCAST_EMULATED_MEMORY=85520809984"};
  for (const int gpus : {1, 2}) {  // two ranks share one, or have their own
    std::vector<std::string> environment = h100;
    environment.push_back("STEPCAST_EMULATED_GPUS=" + std::to_string(gpus));
    const ProgramRun run = live({"--device", "cuda", "--json"}, environment, "4");
    ASSERT_EQ(run.exit_code, 0) << run.err;
    const JsonDocument document = parse_json(run.out, "stdout");
    const auto number = [&](const char* key) {
      return document.root().member(key)->as_number().value_or(0);
    };
    EXPECT_EQ(document.root().member("peak_of")->as_string(),
              std::to_string(gpus) + " x H100-SXM-80GB");
    EXPECT_DOUBLE_EQ(number("peak_flops_per_s"), gpus * 67e12);
    EXPECT_DOUBLE_EQ(number("model_flops_per_step"), kFlops);
    EXPECT_NEAR(number("model_flops_utilization") * number("peak_flops_per_s") *
                    number("step_time_median_s"),
                kFlops, 1e-9 * kFlops);
  }
}

TEST_F(LiveDevice, AnUnknownPeakIsSaidInsteadOfAUtilization) {
  const ProgramRun gpu = live({"--device", "cuda", "--json"}, {kEmulated}, "4");
  ASSERT_EQ(gpu.exit_code, 0) << gpu.err;
  const JsonDocument document = parse_json(gpu.out, "stdout");
  EXPECT_FALSE(document.root().member("model_flops_utilization"));
  EXPECT_EQ(document.root().member("peak_unknown")->as_string(),
            "\"emulated GPU\" with 4 SMs is not a shipped device (topologies/devices/)");
  const ProgramRun cores = live({"--device", "cpu"}, {kEmulated}, "4");
  EXPECT_NE(cores.out.find("core as measured"), std::string::npos) << cores.out;
}

TEST_F(LiveDevice, TheTraceShowsWhenStreamsRanWhat) {
  const ScratchFolder folder;
  const ProgramRun run = live({"--device", "cuda", "--trace", folder.path("t.json")});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  const JsonValue trace = read_json_file(folder.path("t.json")).root();
  for (const int rank : {0, 1}) {
    SCOPED_TRACE(rank);
    std::map<std::int64_t, std::string> streams;
    std::map<std::string, double> busy_until_us;
    std::map<std::string, int> launches;
    for (const JsonValue& event : trace.member("traceEvents")->elements()) {
      if (event.member("pid")->as_integer() != rank || !event.member("tid") ||
          !event.member("name"))
        continue;
      const std::string name = *event.member("name")->as_string();
      std::string& stream = streams[*event.member("tid")->as_integer()];
      if (name == "thread_name") stream = *event.member("args")->member("name")->as_string();
      if (event.member("ph")->as_string() != "X") continue;
      ++launches[name];
      EXPECT_EQ(stream, name == "all_reduce" ? "tensor-parallel" : "compute") << name;
      // A stream runs one op at a time. CUDA events give times as floats, hence the 1 us.
      const double begin = *event.member("ts")->as_number();
      EXPECT_GE(begin, busy_until_us[stream] - 1) << name;
      busy_until_us[stream] = begin + *event.member("dur")->as_number();
      EXPECT_GT(busy_until_us[stream], begin) << name;
    }
    // A step has 2 microbatches, each with 4 GEMMs in the layer and 1 in the head.
    for (const char* gemm : {"gemm_forward", "gemm_dgrad", "gemm_wgrad"})
      EXPECT_EQ(launches[gemm], 2 * (4 + 1)) << gemm;
    // A microbatch has 4 all-reduces in the layer, 1 each for the embedding and the head, and 3 in
    // the loss. The gradient norm adds 1.
    EXPECT_EQ(launches["all_reduce"], 2 * (4 + 2 + 3) + 1);
    EXPECT_EQ(launches["adam"], 1);
    // The optimizer ends the step, after the last all-reduce.
    EXPECT_GT(busy_until_us["compute"], busy_until_us["tensor-parallel"]);
  }
  // `compare` can read the trace.
  const ProgramRun compared =
      run_program({STEPCAST_BINARY, "compare", folder.path("t.json"), folder.path("t.json")});
  EXPECT_EQ(compared.exit_code, 0) << compared.err;
}

}  // namespace
}  // namespace stepcast
