#include "sim/topology/device_labels.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(ComputeCapability, TellsTheChipsOfAGenerationApart) {
  EXPECT_EQ(default_cuda_features("ampere", "A100-SXM-80GB").compute_capability, 80);
  for (const char* const name : {"A10", "A10G", "A40", "RTX-3090", "RTX-A6000"})
    EXPECT_EQ(default_cuda_features("ampere", name).compute_capability, 86) << name;
  EXPECT_EQ(default_cuda_features("ada", "RTX-4090").compute_capability, 89);
  EXPECT_EQ(default_cuda_features("blackwell", "B200-SXM-180GB").compute_capability, 100);
  EXPECT_EQ(default_cuda_features("blackwell", "RTX-5090").compute_capability, 120);
  EXPECT_EQ(default_cuda_features("", "CPU-core").compute_capability, 0);
}

}  // namespace
}  // namespace stepcast
