// The kernels that only time or occupy a GPU.
#include "kernels/cuda/cuda_profiler/dequantize_nf4.h"
#include "kernels/cuda/cuda_profiler/occupying_reduction.h"
#include "kernels/cuda/ops/spin.h"
#include "tests/ops/on_device.h"

namespace stepcast {
namespace {

template <typename T>
struct Nf4Ops : testing::Test {
  TestDevice device;
};
using Types = testing::Types<float, Bf16, Fp16>;
TYPED_TEST_SUITE(Nf4Ops, Types);

// The count leaves the last quantization block, the last vector and the last byte partly filled.
TYPED_TEST(Nf4Ops, EachWeightIsItsLevelTimesTheScaleOfItsBlock) {
  constexpr std::size_t kCount = 131;
  const auto ids = random_ids(kCount, 16, 1);
  const auto scales = random_values(3, 2);
  std::vector<std::uint8_t> codes((kCount + 1) / 2);
  std::vector<float> want;
  for (std::size_t i = 0; i < kCount; ++i) {
    codes[i / 2] |= static_cast<std::uint8_t>(i % 2 == 0 ? ids[i] << 4 : ids[i]);
    want.push_back(cuda::kNf4Levels[static_cast<std::size_t>(ids[i])] * scales[i / 64]);
  }
  const DeviceArray<std::uint8_t> on_codes(codes);
  const DeviceArray<float> on_scales(scales),
      levels(std::vector<float>(cuda::kNf4Levels.begin(), cuda::kNf4Levels.end()));
  for (const std::size_t offset : kOffsets) {
    const OffsetArray<TypeParam> weights(std::vector<float>(kCount, 9), offset);
    cuda::dequantize_nf4(kCount, on_codes.data(), levels.data(), on_scales.data(), weights.data(),
                         this->device.context.stream());
    EXPECT_EQ(from_device(weights), as_stored<TypeParam>(want));
  }
}

// Two blocks of 512 threads move 4,096 floats at a time, so some threads have a second turn.
constexpr std::int64_t kFloats = 4100;

// The amounts of shared memory lie on both sides of the default limit, and at the device's.
TEST(OccupyingOps, AddAndCopyWithAnyAmountOfSharedMemory) {
  TestDevice device;
  const auto x = random_values(kFloats, 1), before = random_values(kFloats, 2);
  std::vector<float> sums = before;
  for (std::size_t i = 0; i < x.size(); ++i) sums[i] = sums[i] + x[i] + x[i];
  const DeviceArray<float> on_x(x);
  for (const std::size_t shared : {std::size_t{0}, std::size_t{49152}, std::size_t{49153},
                                   device.context.facts().shared_per_block}) {
    const OffsetArray<float> y(before, 0);
    cuda::occupying_reduction(2, kFloats, on_x.data(), y.data(), 2, shared,
                              device.context.stream());
    EXPECT_EQ(from_device(y), sums);
    cuda::occupying_copy(2, kFloats, on_x.data(), y.data(), 2, shared, device.context.stream());
    EXPECT_EQ(from_device(y), x);
  }
}

TEST(OccupyingOps, MoreSharedMemoryThanTheDeviceHasIsAnError) {
  TestDevice device;
  EXPECT_THROW(
      cuda::occupying_copy(1, 0, nullptr, nullptr, 1, device.context.facts().shared_per_block + 1,
                           device.context.stream()),
      Error);
}

// Its duration is not checked, since the interpreter does not model time.
TEST(SpinOps, EndsAndLetsTheStreamGoOn) {
  TestDevice device;
  const DeviceArray<float> x(std::vector<float>{1});
  cuda::spin(1e-6, device.context.stream());
  fill_zero(x.data(), sizeof(float), device.context.stream());
  EXPECT_EQ(x.values()[0], 0);
}

}  // namespace
}  // namespace stepcast
