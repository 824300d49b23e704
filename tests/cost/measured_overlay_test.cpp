// Which stacks use the parts of a measured GPU profile.
#include <gtest/gtest.h>

#include "sim/cost/cost_model.h"
#include "sim/cost/transfer.h"

namespace stepcast {
namespace {

const std::string kOverlay = R"({
  "name": "p", "device": "d", "condition": "sustained", "memory": {"efficiency": 0.5},
  "gemm": {"bf16": {"efficiency": 0.5, "memory_efficiency": 0.5, "overhead": "1 s"}},
  "attention": {"bf16": [{"implementation": "cuDNN", "head_dims": [128], "efficiency": [0.5]},
                         {"implementation": "FA3", "head_dims": [128], "efficiency": [0.5]}]},
  "kernel_library": "stepcast",
  "library": {"launch_time": "10 us", "kernels": {"copy": {"sizes": ["4 MB"], "times": ["1 ms"]}}},
  "cudnn_points": [{"kernel": "flash_attention_forward", "dtype": "bf16",
                    "dims": [1, 8, 8, 128, 128, 128], "time": "3 s"}],
  "points": [{"kernel": "gemm_forward", "dtype": "bf16", "dims": [64, 50257, 64], "time": "2 s"}]})";

DeviceProfile overlay_of(const std::string& text, Problems& problems) {
  return read_device_profile(parse_json(text, "p.json").root(), problems);
}

struct MeasuredOverlay : testing::Test {
  MeasuredOverlay() {
    device.name = "d";
    device.num_sms = 1;
    device.peak_bf16 = FlopsPerSec(1e14);
    device.memory_bandwidth = BytesPerSec(1e12);
    Problems problems;
    JsonWriter json;
    write_device_profile(json, overlay_of(kOverlay, problems), "a test");
    profile = overlay_of(json.text(), problems);
    problems.raise_if_any();
    live.kernel_library = "stepcast";
  }
  CostModel costs(const StackProfile& stack) const {
    return {device, profile, ideal_network_profile(), stack};
  }
  double seconds(const StackProfile& stack, const Kernel& kernel) const {
    return costs(stack).kernel(kernel).time.value();
  }

  Device device;
  DeviceProfile profile;
  StackProfile framework, live;
  const Kernel copy{.kind = KernelKind::kCopy, .dtype = Dtype::kBf16, .dims = {2'000'000}};
};

// The copy moves 8 MB: twice the 4 MB that took 1 ms, or 16 us at half of 1 TB/s.
TEST_F(MeasuredOverlay, OnlyTheLibrarysStacksUseItsModelsAndItsLaunchTime) {
  EXPECT_NEAR(seconds(live, copy), 2e-3, 1e-12);
  EXPECT_NEAR(seconds(framework, copy), 16e-6, 1e-12);
  const Kernel loss{
      .kind = KernelKind::kCrossEntropyForward, .dtype = Dtype::kBf16, .dims = {8, 8}};
  EXPECT_EQ(seconds(live, loss), seconds(framework, loss));
  live.issue_forward = framework.issue_forward = Seconds(5e-6);
  EXPECT_NEAR(costs(live).issue_compute(copy).value(), 10e-6, 1e-12);
  EXPECT_NEAR(costs(framework).issue_compute(copy).value(), 5e-6, 1e-12);
}

TEST_F(MeasuredOverlay, CudnnPointsCountWhereCudnnIsNamedOrTheDefault) {
  const Kernel attention = profile.cudnn_points.all().at(0).kernel;
  EXPECT_EQ(seconds(framework, attention), 3);
  EXPECT_LT(seconds(live, attention), 1);
  framework.attention_implementation = "FA3";
  EXPECT_LT(seconds(framework, attention), 1);
}

TEST_F(MeasuredOverlay, AMeasuredGemmIncludesTheCostOfUnalignedRows) {
  framework.unaligned_gemm_factor = 1.5;
  const Kernel gemm = profile.points.all().at(0).kernel;
  EXPECT_NEAR(seconds(framework, gemm), 2, 1e-12);
  profile.library.reset();  // Older profiles keep their meaning.
  EXPECT_NEAR(seconds(framework, gemm), 3, 1e-12);
}

// The model's time is nearly all overhead, which an efficiency does not scale.
TEST_F(MeasuredOverlay, AnEfficiencyActsOnAPointAsOnTheModel) {
  framework.gemm_efficiency = 0.5;
  EXPECT_NEAR(seconds(framework, profile.points.all().at(0).kernel), 2, 1e-4);
}

TEST_F(MeasuredOverlay, ATransferKeepsOnlyTheGeneralModels) {
  profile = transfer_profile(profile, device, device, {});
  EXPECT_TRUE(profile.cudnn_points.empty());
  EXPECT_EQ(seconds(live, copy), seconds(framework, copy));
}

TEST_F(MeasuredOverlay, RejectsALibraryWithoutANameAndOtherKernelsAmongCudnnsPoints) {
  Problems problems;
  overlay_of(R"({"name": "p", "device": "d", "condition": "sustained", "gemm": {},
                 "memory": {"efficiency": 0.5}, "library": {},
                 "cudnn_points": [{"kernel": "copy", "dtype": "bf16", "dims": [8], "time": "1 us"}]})",
             problems);
  ASSERT_EQ(problems.all().size(), 2u);
  EXPECT_NE(problems.all()[0].message.find("set kernel_library"), std::string::npos);
  EXPECT_NE(problems.all()[1].message.find("must hold only fused attention"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
