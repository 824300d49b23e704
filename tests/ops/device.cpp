// Every test of this folder needs a device; the emulation always has one.
#include <gtest/gtest.h>

#include "kernels/cuda/wrappers/check.h"

namespace stepcast {
namespace {

class DeviceEnvironment : public testing::Environment {
  void SetUp() override {
    const std::string why = why_no_device();
    if (why.empty()) return;
    // GoogleTest reports the tests after a skipped environment as completed, so tools/gpu_check
    // reads this property.
    testing::Test::RecordProperty("no_device", why);
    GTEST_SKIP() << "no CUDA device: " << why;
  }
};

[[maybe_unused]] const auto* const kEnvironment =
    testing::AddGlobalTestEnvironment(new DeviceEnvironment);

}  // namespace
}  // namespace stepcast
