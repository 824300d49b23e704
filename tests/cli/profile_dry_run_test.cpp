// The loop of a user with a GPU, without one: `stepcast profile --for`, then `stepcast predict`
// with that profile. The simulated GPU takes the times of the shipped profile.
// STEPCAST_DRY_RUN_ALL=1 runs every shipped GPU scenario instead of a sample.
#include <gtest/gtest.h>

#include <cmath>
#include <cstdlib>
#include <iostream>
#include <set>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

struct GpuSetting {
  const char *label, *device, *profile;
};
constexpr GpuSetting kH100{"H100", "H100-SXM-80GB", "h100"};
constexpr GpuSetting kB200{"B200", "B200-SXM-180GB", "b200"};
constexpr GpuSetting kRtx4090{"Rtx4090", "RTX-4090", "rtx-4090"};

void PrintTo(const GpuSetting& gpu, std::ostream* out) { *out << gpu.label; }

const std::string kShippedScenarios = STEPCAST_SOURCE_DIR "/scenarios/";

/// Returns the name of a shipped scenario's topology, or nothing if it runs on CPUs.
std::string gpu_topology_of(const std::string& name) {
  const JsonValue scenario = read_json_file(kShippedScenarios + name + ".json").root();
  if (scenario.member("stack")->as_string() == "stepcast-live") return "";
  return scenario.member("topology")->as_string().value();
}

/// A shipped scenario in which all GPUs are replaced by those of a setting.
class DryRun {
 public:
  /// `edits` are pairs of a text in the scenario and its replacement.
  DryRun(const std::string& name, const GpuSetting& gpu,
         std::vector<std::pair<std::string, std::string>> edits = {}) {
    const std::string own = gpu_topology_of(name);
    // One measured profile describes one kind of GPU.
    const std::string like = own == "a100-and-h100" ? "dgx-h100" : own;
    edits.emplace_back(R"("topology": ")" + own + '"',
                       R"("topology": {"like": ")" + like + R"(", "device": ")" + gpu.device +
                           R"(", "device_profile": ")" + gpu.profile + R"("})");
    std::string text = read_text_file(kShippedScenarios + name + ".json", 1 << 20);
    for (const auto& [from, to] : edits) text.replace(text.find(from), from.size(), to);
    scenario_ = folder_.write("scenario.json", text);
  }

  /// `matter` says which kernels take twice the time (tests/gpu_profiler/simulated_module.cpp).
  ProgramRun profile(const std::string& matter = "", const std::string& output = "") const {
    return run_program({STEPCAST_BINARY, "profile", "--for", scenario_, "-o",
                        output.empty() ? file() : output, "--json"},
                       {.environment = {"STEPCAST_CUDA_MODULE=" STEPCAST_SIMULATED_MODULE,
                                        "STEPCAST_SIMULATED=" + matter,
                                        "STEPCAST_SIMULATED_SCENARIO=" + scenario_}});
  }

  /// Returns the step time with the measured profile over that with the shipped one.
  double ratio(const std::vector<std::string>& changes = {}) const {
    std::vector<std::string> measured = changes;
    measured.push_back("device_profile=" + file());
    return step_time(measured) / step_time(changes);
  }

  std::string file() const { return folder_.path("gpu.json"); }

  double step_time(const std::vector<std::string>& changes) const {
    std::vector<std::string> arguments = {STEPCAST_BINARY, "predict", scenario_, "--json",
                                          "--ignore-memory"};
    for (const std::string& change : changes) arguments.insert(arguments.end(), {"--set", change});
    const ProgramRun run = run_program(arguments);
    EXPECT_EQ(run.exit_code, 0) << run.err;
    if (run.exit_code != 0) return NAN;
    return *parse_json(run.out, "stdout")
                .root()
                .member("simulated")
                ->member("step_time_s")
                ->as_number();
  }

 private:
  ScratchFolder folder_;
  std::string scenario_;
};

std::set<std::string> dry_run_scenarios() {
  if (std::getenv("STEPCAST_DRY_RUN_ALL") == nullptr)
    return {"llama3-8b-128xh100-hsdp", "qlora-llama3.1-8b-1xrtx4090",
            "qwen3-30b-a3b-16xh100",   "lora-llama3.1-70b-8xh100-packed",
            "live-gpu-125m",           "conformer-ctc-large-32xa100",
            "power-sgd-gpt2-512xv100"};
  std::set<std::string> names;
  for (const auto& entry : std::filesystem::directory_iterator(kShippedScenarios))
    if (entry.path().extension() == ".json" && !gpu_topology_of(entry.path().stem()).empty())
      names.insert(entry.path().stem());
  return names;
}

class ProfileDryRun : public testing::TestWithParam<GpuSetting> {};

TEST_P(ProfileDryRun, TimesEqualToTheShippedOnesLeaveThePredictionWithinTwoPercent) {
  for (const std::string& name : dry_run_scenarios()) {
    SCOPED_TRACE(name);
    const DryRun run(name, GetParam());
    const ProgramRun profiled = run.profile();
    EXPECT_EQ(profiled.exit_code, 0) << profiled.err;
    if (profiled.exit_code != 0) continue;
    // The shipped profiles of B200 and RTX 4090 have no FP32 GEMM, so there is nothing to compare.
    if (name.starts_with("power-sgd") && GetParam().profile != std::string(kH100.profile)) {
      EXPECT_GT(run.step_time({"device_profile=" + run.file()}), 0);
      continue;
    }
    const double ratio = run.ratio();
    EXPECT_NEAR(ratio, 1, 0.02);
    std::cout << GetParam().label << " " << name << ": " << ratio << std::endl;
  }
}

INSTANTIATE_TEST_SUITE_P(Gpus, ProfileDryRun, testing::Values(kH100, kB200, kRtx4090),
                         [](const auto& gpu) { return gpu.param.label; });

const std::string kLlamaHsdp = "llama3-8b-128xh100-hsdp";
const std::string kWithCudnn = "stack.attention=cudnn", kWithFlash3 = "stack.attention=flash3";

TEST(ProfileOverlay, GemmsCountForEveryStackAndForOtherShapes) {
  const DryRun run(kLlamaHsdp, kH100);
  ASSERT_EQ(run.profile("slow gemms").exit_code, 0);
  // GEMMs are more than half of this step.
  EXPECT_GT(run.ratio({kWithFlash3}), 1.5);
  EXPECT_GT(run.ratio({"training.seq_len=6144"}), 1.5);
}

TEST(ProfileOverlay, CudnnCountsOnlyForStacksThatRunIt) {
  const DryRun run(kLlamaHsdp, kH100);
  ASSERT_EQ(run.profile("slow cudnn").exit_code, 0);
  // Attention is more than a tenth of this step.
  EXPECT_GT(run.ratio({kWithCudnn}), 1.1);
  EXPECT_GT(run.ratio({kWithCudnn, "training.seq_len=6144"}), 1.07);
  EXPECT_NEAR(run.ratio({kWithFlash3}), 1, 1e-3);
}

TEST(ProfileOverlay, OwnKernelsCountOnlyForLiveStacks) {
  const DryRun run("live-gpu-125m", kH100);
  ASSERT_EQ(run.profile("slow own kernels").exit_code, 0);
  EXPECT_GT(run.ratio(), 1.3);
  for (const std::string& attention : {kWithCudnn, kWithFlash3})
    EXPECT_NEAR(run.ratio({"stack=pytorch", attention}), 1, 1e-3);
  const JsonValue library = *read_json_file(run.file()).root().member("library");
  EXPECT_EQ(library.member("launch_time")->as_string(), "10 us");
}

TEST(ProfileOverlay, ConvolutionsCountOnlyForLiveStacks) {
  const DryRun run("resnet-50-8xv100", kH100);
  ASSERT_EQ(run.profile("slow convolutions").exit_code, 0);
  EXPECT_NEAR(run.ratio(), 1, 1e-3);
  EXPECT_GT(run.ratio({"stack=stepcast-live-gpu"}), 1.1);
}

TEST(ProfileOverlay, KernelsWithoutALauncherAreListedAndKeepTheirModel) {
  const DryRun run("qwen3-30b-a3b-16xh100", kH100,
                   {{R"("model": "qwen3-30b-a3b")", R"("model": "qwen3-next-80b-a3b")"}});
  const ProgramRun profiled = run.profile();
  ASSERT_EQ(profiled.exit_code, 0) << profiled.err;
  EXPECT_NE(profiled.out.find("delta_rule_forward("), std::string::npos) << profiled.out;
  EXPECT_NE(profiled.err.find("not timed keep the models of profile h100"), std::string::npos);
  EXPECT_NEAR(run.ratio(), 1, 0.02);
}

DryRun in_precision(const std::string& fields) {
  return {kLlamaHsdp, kB200, {{R"("precision": "bf16")", fields}}};
}

TEST(ProfileOverlay, Fp4IsTimedAndPredicted) {
  const DryRun run = in_precision(R"("precision": "nvfp4")");
  ASSERT_EQ(run.profile().exit_code, 0);
  EXPECT_NE(read_text_file(run.file(), 1 << 20).find(R"("gemm_wgrad", "dtype": "fp4")"),
            std::string::npos);
  EXPECT_NEAR(run.ratio(), 1, 0.02);
}

TEST(ProfileOverlay, AProfileHoldsFp8GemmsOfOneScaling) {
  const DryRun run = in_precision(R"("precision": "mxfp8")");
  ASSERT_EQ(run.profile().exit_code, 0);
  EXPECT_NEAR(run.ratio(), 1, 0.02);
  const ProgramRun other = in_precision(R"("precision": "fp8")").profile("", run.file());
  EXPECT_EQ(other.exit_code, 3);
  EXPECT_NE(other.err.find(R"(scaling "mxfp8", but this run times "per tensor")"),
            std::string::npos)
      << other.err;
}

}  // namespace
}  // namespace stepcast
