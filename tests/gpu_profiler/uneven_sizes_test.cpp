#include "kernels/gpu_profiler/uneven_sizes.h"

#include <gtest/gtest.h>

#include <numeric>

namespace stepcast {
namespace {

using Sizes = std::vector<std::int64_t>;

std::int64_t total(const Sizes& sizes) { return std::reduce(sizes.begin(), sizes.end()); }

TEST(GroupSizes, RangeFromAHalfToThreeHalvesOfTheMeanAndKeepTheTotal) {
  EXPECT_EQ(group_sizes(4, 100, true, 1), (Sizes{75, 125, 50, 150}));
  EXPECT_EQ(group_sizes(3, 100, true, 1), (Sizes{50, 150, 100}));
  EXPECT_EQ(group_sizes(3, 100, false, 1), (Sizes{100, 100, 100}));
  // The ends 75, 200, 250 and 400 are rounded down to 64, 192, 224 and 384.
  EXPECT_EQ(group_sizes(4, 100, true, 32), (Sizes{64, 128, 32, 160}));
}

TEST(DocumentSizes, FillTheSequenceWithTheWorkOfTheKernel) {
  for (const std::int64_t document : {1, 100, 700, 1024, 3000, 4095}) {
    const Kernel kernel{.dims = {1, 8, 8, 2048, 4096, 128, 0, 0, document}};
    const auto [keys, queries] = document_sizes(attention_dims(kernel));
    EXPECT_EQ(total(keys), 4096);
    EXPECT_EQ(total(queries), 2048);
    const std::int64_t squares = std::inner_product(keys.begin(), keys.end(), keys.begin(), 0L);
    EXPECT_NEAR(static_cast<double>(squares) / static_cast<double>(4096 * document), 1, 1e-3);
  }
  EXPECT_TRUE(document_sizes(attention_dims({.dims = {1, 8, 8, 4096, 4096, 128}})).keys.empty());
}

}  // namespace
}  // namespace stepcast
