// Makes the tests of tests/ops fail at their end if they have not launched every compiled kernel.
#include <gtest/gtest.h>

#include <iostream>

#include "tests/emulation/nvcc/compiled_kernels.h"

namespace stepcast::emulation {
namespace {

class EveryKernel : public testing::Environment {
  void TearDown() override {
    const testing::UnitTest& tests = *testing::UnitTest::GetInstance();
    if (tests.test_to_run_count() < tests.total_test_count()) return;
    const std::vector<std::string> unlaunched = unlaunched_kernels();
    std::cout << compiled_kernel_count() - unlaunched.size() << " of " << compiled_kernel_count()
              << " compiled kernels were launched\n";
    EXPECT_GT(compiled_kernel_count(), 0U);
    for (const std::string& kernel : unlaunched)
      ADD_FAILURE() << "no test launches " << kernel << "; test it, or delete it";
  }
};

[[maybe_unused]] const auto* const kEveryKernel =
    testing::AddGlobalTestEnvironment(new EveryKernel);

}  // namespace
}  // namespace stepcast::emulation
