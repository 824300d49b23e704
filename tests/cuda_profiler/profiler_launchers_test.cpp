// The results of the kernels that only the profiler launches, on an emulated GPU.
#include <gtest/gtest.h>

#include <algorithm>

#include "kernels/cuda/cuda_profiler/cuda_gpu.h"
#include "kernels/cuda/cuda_profiler/dequantize_nf4.h"
#include "kernels/profiler/bench_placement.h"
#include "kernels/shapes/element.h"
#include "tests/support/fp8.h"

namespace stepcast {
namespace {

using enum KernelKind;

/// A kernel with zeroed operands. The test works on copies in host memory.
class Launched {
 public:
  Launched(const Kernel& kernel, const KernelVariants& variants) : case_(default_case(kernel)) {
    gpu_.select(variants);
    for (const BenchOperand& one : case_.operands) {
      operands_.push_back({.layout = one.layout, .dtype = one.dtype, .add = one.add});
      on_host_.emplace_back(one.layout.rows == 0 ? 0 : static_cast<std::size_t>(one.bytes()));
      if (one.layout.rows > 0) operands_.back().memory = gpu_.allocate(one.bytes());
    }
  }
  void fill(std::size_t slot, int byte) {
    std::ranges::fill(on_host_[slot], static_cast<std::byte>(byte));
  }
  template <typename T>
  std::span<T> at(std::size_t slot) {
    return {reinterpret_cast<T*>(on_host_[slot].data()),
            static_cast<std::size_t>(operands_[slot].layout.end())};
  }
  void run() {
    for (std::size_t slot = 0; slot < operands_.size(); ++slot)
      gpu_.upload(on_host_[slot], operands_[slot].memory);
    gpu_.launch(GpuLane::kMain, {.kernel = case_.kernel,
                                 .arguments = case_.arguments,
                                 .operands = operands_,
                                 .adam = still_settings(case_.kernel)});
    gpu_.wait();
    for (std::size_t slot = 0; slot < operands_.size(); ++slot)
      copy_bytes(operands_[slot].memory, on_host_[slot].data(), on_host_[slot].size(), nullptr);
    synchronize_device();
  }

 private:
  CudaGpu gpu_{0, {}};
  BenchCase case_;
  std::vector<LiveOperand> operands_;
  std::vector<std::vector<std::byte>> on_host_;
};

// Activations of 1 and weights of 2, with scales of 1: every result is 2 k = 320.
TEST(ProfilerLaunchers, MultiplyFp8AndFp4InEveryPassAndRecipe) {
  for (const ScaledFormat& format : scaled_formats())
    for (const KernelKind kind : {kGemmForward, kGemmDgrad, kGemmWgrad}) {
      SCOPED_TRACE(std::string(format.name) + " " + std::string(info(kind).name));
      const bool is_fp4 = format.dtype == Dtype::kFp4;
      Launched gemm({.kind = kind, .dtype = format.dtype, .dims = {32, 144, 160}},
                    {.fp8_recipe = is_fp4 ? ScaleRecipe::kDelayed : format.recipe});
      // Per-tensor scaling holds the gradient of the output in E5M2.
      const bool e5m2 = !format.is_in_blocks() && kind != kGemmForward;
      const std::size_t first = kind == kGemmWgrad ? 1 : 0;
      gemm.fill(first, is_fp4 ? 0x22 : cuda::to_fp8(e5m2 ? cuda::Fp8::kE5m2 : cuda::Fp8::kE4m3, 1));
      gemm.fill(1 - first, is_fp4 ? 0x44 : cuda::to_fp8(cuda::Fp8::kE4m3, 2));
      gemm.run();
      if (kind == kGemmWgrad) {
        for (const float sum : gemm.at<float>(2)) ASSERT_EQ(sum, 320);
      } else {
        for (const Bf16 y : gemm.at<Bf16>(kind == kGemmForward ? 3 : 2)) ASSERT_EQ(widened(y), 320);
      }
    }
}

// Four experts with a mean of 8 tokens have 6, 10, 4 and 12.
constexpr std::array<std::size_t, 4> kTokensOfExpert = {6, 10, 4, 12};

TEST(ProfilerLaunchers, MultiplyEachUnequalGroupByTheWeightsOfItsExpert) {
  for (const KernelKind kind : {kGemmForward, kGemmDgrad}) {
    Launched gemm({.kind = kind, .dtype = Dtype::kFp32, .dims = {8, 3, 5, 4}},
                  {.unequal_groups = true});
    std::ranges::fill(gemm.at<float>(0), 1.0F);
    for (std::size_t expert = 0; expert < 4; ++expert)
      std::ranges::fill(gemm.at<float>(1).subspan(expert * 15, 15), static_cast<float>(expert + 1));
    gemm.run();
    std::vector<float> expected;
    for (std::size_t expert = 0; expert < 4; ++expert)
      expected.insert(expected.end(), 3 * kTokensOfExpert[expert],
                      5 * static_cast<float>(expert + 1));
    EXPECT_TRUE(std::ranges::equal(gemm.at<float>(kind == kGemmForward ? 3 : 2), expected));
  }
}

TEST(ProfilerLaunchers, SumTheWeightGradientOfAnExpertOverItsOwnTokens) {
  Launched gemm({.kind = kGemmWgrad, .dtype = Dtype::kFp32, .dims = {5, 3, 8, 4}},
                {.unequal_groups = true});
  for (const std::size_t slot : {0U, 1U}) std::ranges::fill(gemm.at<float>(slot), 1.0F);
  gemm.run();
  for (std::size_t i = 0; i < 60; ++i)
    ASSERT_EQ(gemm.at<float>(2)[i], static_cast<float>(kTokensOfExpert[i / 15])) << i;
}

// With 131 weights, the last vector and the last quantization block are partial.
TEST(ProfilerLaunchers, DequantizeTwoNf4CodesFromEachByte) {
  Launched kernel({.kind = kDequantizeWeights, .dtype = Dtype::kBf16, .dims = {131}}, {});
  for (std::size_t i = 0; i < 132; i += 2)
    kernel.at<std::uint8_t>(0)[i / 2] = static_cast<std::uint8_t>(i % 16 * 16 + (i + 1) % 16);
  kernel.run();
  for (std::size_t i = 0; i < 131; ++i)
    ASSERT_NEAR(widened(kernel.at<Bf16>(1)[i]), cuda::kNf4Levels[i % 16], 1.0 / 512) << i;
}

}  // namespace
}  // namespace stepcast
