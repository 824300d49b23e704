#include "sim/topology/device_labels.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(ComputeCapability, TellsTheChipsOfAGenerationApart) {
  EXPECT_EQ(compute_capability("ampere", "A100-SXM-80GB"), 80);
  for (const char* const name : {"A10", "A10G", "A40", "RTX-3090", "RTX-A6000"})
    EXPECT_EQ(compute_capability("ampere", name), 86) << name;
  EXPECT_EQ(compute_capability("ada", "RTX-4090"), 89);
  EXPECT_EQ(compute_capability("blackwell", "B200-SXM-180GB"), 100);
  EXPECT_EQ(compute_capability("blackwell", "RTX-5090"), 120);
  EXPECT_EQ(compute_capability("", "CPU-core"), 0);
}

}  // namespace
}  // namespace stepcast
