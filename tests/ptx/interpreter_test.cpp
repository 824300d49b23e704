// Each check of the PTX interpreter finds a fault that is planted in a kernel, and passes its
// repair.
#include <cuda_bf16.h>
#include <cuda_fp16.h>
#include <gtest/gtest.h>

#include <bit>
#include <numeric>
#include <vector>

#include "kernels/cuda/wrappers/device_buffer.h"
#include "tests/emulation/nvcc/compiled_kernels.h"
#include "tests/emulation/planted_fault.h"
#include "tests/emulation/ptx/narrow_floats.h"
#include "tests/ptx/planted_kernels.h"

namespace stepcast::emulation {
namespace {

using enum FaultKind;
using namespace planted;

struct PlantedKernel : testing::Test {
  DeviceArray<int> ints{64};
};

TEST_F(PlantedKernel, GlobalAccessesAreAlignedAndWithinDeviceMemory) {
  std::vector<int> pageable(32);
  EXPECT_FALSE(fault_of([&] { write_numbers(ints.data(), 128); }));
  EXPECT_EQ(fault_of([&] { write_numbers(ints.data(), 132); }), kInvalidAccess);
  EXPECT_EQ(fault_of([&] { write_numbers(ints.data(), 2); }), kInvalidAccess);
  EXPECT_EQ(fault_of([&] { write_numbers(pageable.data(), 0); }), kInvalidAccess);
}

TEST_F(PlantedKernel, KernelsOfTwoStreamsRaceOnASingleElement) {
  const DeviceStream stream;
  const auto write_twice = [&](std::size_t offset) {
    return fault_of([&] {
      write_numbers(ints.data(), 0), write_numbers(ints.data(), offset, stream.handle());
    });
  };
  EXPECT_FALSE(write_twice(128));
  EXPECT_EQ(write_twice(124), kRace);
}

TEST_F(PlantedKernel, BlocksRaceUnlessTheirUpdatesAreAtomic) {
  EXPECT_FALSE(fault_of([&] { write_from_two_blocks(ints.data(), 32); }));
  EXPECT_EQ(fault_of([&] { write_from_two_blocks(ints.data(), 31); }), kRace);
  const DeviceArray<unsigned> count(std::vector<unsigned>{0});
  EXPECT_FALSE(fault_of([&] { count_threads(count.data(), true); }));
  EXPECT_EQ(count.values().front(), 64U);
  EXPECT_EQ(fault_of([&] { count_threads(count.data(), false); }), kRace);
}

TEST_F(PlantedKernel, WarpsRaceInSharedMemoryWithoutABarrier) {
  EXPECT_FALSE(fault_of([&] { reverse_in_shared_memory(ints.data(), true); }));
  std::vector<int> reversed(64);
  std::iota(reversed.rbegin(), reversed.rend(), 0);
  EXPECT_EQ(ints.values(), reversed);
  EXPECT_EQ(fault_of([&] { reverse_in_shared_memory(ints.data(), false); }), kRace);
}

TEST_F(PlantedKernel, SharedMemoryEndsWithTheLaunchsSize) {
  EXPECT_FALSE(fault_of([&] { read_shared_memory(ints.data(), 63); }));
  EXPECT_EQ(fault_of([&] { read_shared_memory(ints.data(), 64); }), kInvalidAccess);
}

TEST_F(PlantedKernel, AllNamedLanesMustReachAShuffle) {
  EXPECT_FALSE(fault_of([&] { shuffle_in_a_branch(ints.data(), true); }));
  EXPECT_EQ(ints.values()[3], 19);
  EXPECT_EQ(fault_of([&] { shuffle_in_a_branch(ints.data(), false); }), kDivergence);
}

TEST_F(PlantedKernel, AnAsynchronousCopyArrivesOnlyWithItsWait) {
  const DeviceArray<int> from(std::vector<int>(4, 7));
  copy_asynchronously(from.data(), ints.data(), true);
  EXPECT_EQ(ints.values().front(), 7);
  copy_asynchronously(from.data(), ints.data(), false);
  EXPECT_EQ(ints.values().front(), -1);
}

TEST_F(PlantedKernel, StaticSharedMemoryCountsTowardsTheLimit) {
  EXPECT_FALSE(fault_of([&] { use_shared_memory(ints.data(), 49'152 - 128); }));
  EXPECT_EQ(fault_of([&] { use_shared_memory(ints.data(), 49'152 - 127); }), kInvalidLaunch);
}

TEST_F(PlantedKernel, ALargeBlockNeedsLaunchBoundsThatCoverIt) {
  EXPECT_FALSE(fault_of([] { launch_threads(64, true), launch_threads(256, false); }));
  EXPECT_EQ(fault_of([] { launch_threads(65, true); }), kInvalidLaunch);
  EXPECT_EQ(fault_of([] { launch_threads(257, false); }), kInvalidLaunch);
}

TEST_F(PlantedKernel, AnUnknownInstructionIsRefusedAndLeavesItsKernelUnlaunched) {
  EXPECT_EQ(fault_of(sleep_briefly), kNotInterpreted);
  const std::vector<std::string> unlaunched = unlaunched_kernels();
  EXPECT_EQ(std::count_if(unlaunched.begin(), unlaunched.end(),
                          [](const std::string& name) { return name.ends_with("sleep_kernel()"); }),
            1);
}

// The oracle is the host code in NVIDIA's headers. The low bits lie at and around each tie.
TEST(NarrowFloats, ConvertAsCudasHeadersDo) {
  for (std::uint32_t high = 0; high <= 0xffff; ++high) {
    for (const std::uint32_t low : {0U, 0xfffU, 0x1000U, 0x1001U, 0x3000U, 0x8000U, 0x8001U}) {
      const auto x = std::bit_cast<float>(high << 16 | low);
      ASSERT_EQ(ptx::encoded(ptx::kF16, x), __half_raw(__float2half_rn(x)).x) << x;
      ASSERT_EQ(ptx::encoded(ptx::kBf16, x), __nv_bfloat16_raw(__float2bfloat16_rn(x)).x) << x;
    }
    __half_raw half;
    half.x = static_cast<std::uint16_t>(high);
    const float widened = __half2float(half);
    ASSERT_TRUE(std::isnan(widened) ? std::isnan(ptx::from_f16(half.x))
                                    : ptx::from_f16(half.x) == widened)
        << high;
  }
}

}  // namespace
}  // namespace stepcast::emulation
