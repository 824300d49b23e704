#include "kernels/profiler/machine_probe.h"

#include <gtest/gtest.h>

#include "kernels/cpu/blas.h"
#include "kernels/profiler/machine.h"
#include "sim/scenario/scenario.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

class MachineProbe : public ::testing::Test {
 protected:
  MachineProbe() { profile_.provenance = {{"machine", machine_name()}}; }

  DeviceProfile profile_ = load_device_profile("cpu-core", kShipped);
  Device core_ = load_device("CPU-core", kShipped);
};

TEST_F(MachineProbe, OtherCachesOrAnotherBlasAreAnotherMachine) {
  profile_.provenance.emplace_back("blas", "OpenBLAS of another core");
  EXPECT_TRUE(unlike_this_machine(profile_, core_)
                  .ends_with("blas \"OpenBLAS of another core\" there, \"" + cpu::blas_version() +
                             "\" here"))
      << unlike_this_machine(profile_, core_);
}

TEST_F(MachineProbe, SoAreKernelsThatTakeTenTimesAsLong) {
  // Scaling the datasheet's peaks by ten makes the kernel models ten times as fast.
  core_.peak_fp32 = core_.peak_fp32 * 10.0;
  core_.memory_bandwidth = core_.memory_bandwidth * 10.0;
  for (MemoryKernelModel& kernel : profile_.memory_kernels)
    for (Seconds& time : kernel.times) time = time / 10.0;
  EXPECT_GT(off_here(profile_, core_), 3);
  EXPECT_NE(unlike_this_machine(profile_, core_)
                .find("was measured on a different \"" + machine_name() + "\""),
            std::string::npos);
}

TEST(LeastOff, WaitsForAQuietMomentAndNotForEver) {
  int asked = 0;
  EXPECT_EQ(least_off([&] { return ++asked < 3 ? 1.4 : 1.1; }), 1.1);
  EXPECT_EQ(asked, 3);
  asked = 0;
  EXPECT_EQ(least_off([&] { return ++asked == 2 ? 1.45 : 1.6; }), 1.45);
  EXPECT_EQ(asked, kProbes);
}

TEST_F(MachineProbe, AProfileThatDoesNotSayItsMachineIsTakenAsItIs) {
  profile_.provenance = {{"blas", "OpenBLAS of another core"}};
  EXPECT_EQ(unlike_this_machine(profile_, core_), "");
}

}  // namespace
}  // namespace stepcast
