// Fake-quantized and 2:4 sparse weights, against plain loops.
#include <array>
#include <cmath>
#include <numeric>

#include "kernels/cuda/ops/weights/fake_quantize.h"
#include "kernels/cuda/ops/weights/two_of_four.h"
#include "tests/ops/on_device.h"

namespace stepcast {
namespace {

template <typename T>
struct WeightOps : testing::Test {
  TestDevice device;
};
using Types = testing::Types<float, Bf16, Fp16>;
TYPED_TEST_SUITE(WeightOps, Types);

// The groups are longer than a warp and fill two blocks. The second is all zeros, the last partial.
TYPED_TEST(WeightOps, FakeQuantizationRoundsToTheLevelsOfEachGroup) {
  constexpr std::size_t kCount = 401, kGroup = 37;
  constexpr float kLevels = 7;
  auto x = as_stored<TypeParam>(random_values(kCount, 1));
  std::fill_n(x.begin() + kGroup, kGroup, 0.0F);
  const OffsetArray<TypeParam> on_x(x, 0);
  cuda::fake_quantize(kCount, kGroup, kLevels, on_x.data(), on_x.data(), this->device.context);
  for (std::size_t first = 0; first < kCount; first += kGroup) {
    const auto group = std::span(x).subspan(first, std::min(kGroup, kCount - first));
    const float step = static_cast<float>(reference::largest_magnitude<float>(group)) / kLevels;
    for (float& value : group) value = step > 0 ? std::nearbyint(value / step) * step : 0;
  }
  EXPECT_EQ(from_device(on_x), as_stored<TypeParam>(x));
}

/// Visits each 4 x 4 tile in order of magnitude, and zeroes an element if its row or column of the
/// tile already has two.
std::vector<float> pruned(std::vector<float> weight, std::size_t columns) {
  for (std::size_t tile = 0; tile < weight.size() / 16; ++tile) {
    const std::size_t top = tile / (columns / 4) * 4, left = tile % (columns / 4) * 4;
    const auto at = [&](std::size_t i) -> float& {
      return weight[(top + i / 4) * columns + left + i % 4];
    };
    std::array<std::size_t, 16> order{};
    std::iota(order.begin(), order.end(), 0);
    std::stable_sort(order.begin(), order.end(), [&](std::size_t a, std::size_t b) {
      return std::abs(at(a)) > std::abs(at(b));
    });
    std::array<int, 4> in_row{}, in_column{};
    for (const std::size_t i : order) {
      if (in_row[i / 4] == 2 || in_column[i % 4] == 2) {
        at(i) = 0;
      } else {
        ++in_row[i / 4];
        ++in_column[i % 4];
      }
    }
  }
  return weight;
}

// Small integers give ties and zeros.
TYPED_TEST(WeightOps, BothPackedFormsUnpackToThePrunedWeight) {
  using T = TypeParam;
  constexpr std::int64_t kRows = 12, kColumns = 20, kCount = kRows * kColumns;
  std::vector<float> weight;
  for (const std::int32_t id : random_ids(kCount, 15, 1))
    weight.push_back(static_cast<float>(id - 7));
  const auto on_weight = on_device<T>(weight);
  // Half of the values are followed by a byte of indices for every eight elements.
  const std::vector<float> storage(kCount / 2 + (kCount / 8 + sizeof(T) - 1) / sizeof(T), 1);
  const auto along_rows = on_device<T>(storage), along_columns = on_device<T>(storage);
  cuda::prune_two_of_four(kRows, kColumns, on_weight.data(), along_rows.data(),
                          along_columns.data(), this->device.context);
  for (const bool by_columns : {false, true}) {
    const OffsetArray<T> dense(std::vector<float>(kCount, 9), 0);
    cuda::unpack_two_of_four({.rows = kRows, .columns = kColumns, .along_columns = by_columns},
                             (by_columns ? along_columns : along_rows).data(), dense.data(),
                             this->device.context);
    EXPECT_EQ(from_device(dense), pruned(weight, kColumns));
  }
}

}  // namespace
}  // namespace stepcast
