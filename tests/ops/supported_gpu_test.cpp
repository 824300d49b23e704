#include <gtest/gtest.h>

#include <string>

#include "kernels/cuda/wrappers/check.h"
#include "sim/base/error.h"

namespace stepcast {
namespace {

TEST(SupportedGpu, AGpuBeforeAmpereIsRejectedByName) {
  EXPECT_NO_THROW(require_supported_gpu("NVIDIA A100", 8, 0));
  try {
    require_supported_gpu("Tesla T4", 7, 5);
    FAIL() << "a T4 was accepted";
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kUnsupported);
    EXPECT_NE(std::string(error.what()).find("Tesla T4 has compute capability 7.5"),
              std::string::npos);
  }
}

}  // namespace
}  // namespace stepcast
