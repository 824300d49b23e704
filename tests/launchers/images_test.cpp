// Launchers of kernels that few programs have: images, compression, LAMB, clipping and experts on
// the emulated GPU, against plain loops, on the operands that the profiler gives them.
#include <gtest/gtest.h>

#include <array>

#include "kernels/cuda/device/cuda_launchers.h"
#include "kernels/cuda/wrappers/stream.h"
#include "kernels/shapes/element.h"
#include "sim/base/error.h"
#include "tests/support/case_operands.h"
#include "tests/support/small_kernels.h"

namespace stepcast {
namespace {

using enum KernelKind;

/// Runs the CUDA launcher on copies of the operands in device memory, and copies them back.
void run_on_gpu(const BenchCase& bench_case, CaseOperands& operands) {
  const DeviceStream stream;
  DeviceContext context(stream.handle());
  std::vector<DeviceArray<float>> copies;
  for (std::size_t i = 0; i < operands.memories.size(); ++i)
    operands.live_operands[i].memory =
        reinterpret_cast<std::byte*>(copies.emplace_back(operands.memories[i]).data());
  operands.run(cuda_launchers(), bench_case, &context);
  for (std::size_t i = 0; i < copies.size(); ++i) operands.memories[i] = copies[i].values();
}

void expect_agreement(const BenchCase& bench_case, bool add) {
  SCOPED_TRACE(add ? "added to" : "written");
  CaseOperands expected(bench_case, add), got(bench_case, add);
  expected.run(reference_launchers(), bench_case);
  run_on_gpu(bench_case, got);
  expect_same_operands(bench_case, expected, got, 2e-5);
}

TEST(CudaLaunchers, AgreeWithPlainLoopsOnImagesAndCompression) {
  for (const KernelInfo& row : kernel_table())
    if (cuda_launchers()[static_cast<std::size_t>(row.kind)] != nullptr &&
        (row.family == KernelFamily::kConvolution || row.work.needs_own_time))
      expect_agreement(default_case(small_kernel(row)), false);
}

TEST(CudaLaunchers, AddToResultsOfImagesThatSaySo) {
  for (const KernelKind kind :
       {kConvolutionForward, kConvolutionDgrad, kConvolutionWgrad, kBatchNormForward,
        kBatchNormBackward, kMaxPoolingForward, kMaxPoolingBackward, kAveragePoolingForward,
        kAveragePoolingBackward, kDequantize})
    expect_agreement(default_case(small_kernel(info(kind))), true);
}

TEST(CudaLaunchers, LambAndClippingAgreeWithPlainLoops) {
  for (const KernelKind kind : {kLambDirection, kLambApply, kClipGradient})
    for (const Dtype dtype : {Dtype::kFp32, Dtype::kBf16}) {
      const BenchCase bench_case = default_case(small_kernel(info(kind), dtype));
      expect_agreement(bench_case, false);
    }
}

TEST(CudaLaunchers, FineTuningKernelsAgreeWithPlainLoops) {
  for (const KernelKind kind : {kDivergenceForward, kDivergenceBackward, kPreferenceLoss,
                                kFakeQuantize, kPruneSparse, kSparseGemmForward, kSparseGemmDgrad})
    expect_agreement(default_case(small_kernel(info(kind))), false);
}

// The profiler gives no positions, so documents have equal lengths. Windows and documents both span
// several tiles of 32 keys, and values are narrower or wider than keys.
TEST(CudaLaunchers, AttentionWithWindowsDocumentsAndOtherValueSizesAgreesWithPlainLoops) {
  for (const KernelKind kind : {kFlashAttentionForward, kFlashAttentionBackward})
    for (const auto& [value_dim, window, document] :
         {std::array<std::int64_t, 3>{5, 20, 0}, {12, 40, 0}, {8, 0, 45}})
      expect_agreement(default_case({.kind = kind,
                                     .dtype = Dtype::kFp32,
                                     .causal = true,
                                     .dims = {1, 2, 1, 100, 100, 8, value_dim, window, document}}),
                       false);
}

TEST(CudaLaunchers, ExpertsAgreeWithPlainLoops) {
  for (const KernelInfo& row : kernel_table())
    if (row.report_class == "routing") expect_agreement(default_case(small_kernel(row)), false);
  for (const KernelKind kind :
       {kRouteBackward, kPermuteForward, kPermuteBackward, kUnpermuteForward})
    expect_agreement(default_case(small_kernel(info(kind))), true);
}

// A bias of the choice, which programs hold in the type of weights: sixteenths, that both types
// have.
TEST(CudaLaunchers, ChooseExpertsByABias) {
  BenchCase bench_case = default_case(small_kernel(info(kRouteForward)));
  bench_case.arguments.sigmoid_scores = bench_case.arguments.normalised_weights = true;
  bench_case.operands[1].layout = Layout::dense(1, 13);
  CaseOperands expected(bench_case, false), wide(bench_case, false), narrow(bench_case, false);
  auto* const halves = reinterpret_cast<Bf16*>(narrow.memories[1].data());
  for (std::size_t e = 0; e < 13; ++e) {
    const float bias = static_cast<float>(e * 5 % 13) / 16;
    expected.memories[1][e] = wide.memories[1][e] = bias;
    store(halves[e], bias);
  }
  narrow.live_operands[1].dtype = Dtype::kBf16;
  expected.run(reference_launchers(), bench_case);
  run_on_gpu(bench_case, wide);
  run_on_gpu(bench_case, narrow);
  expect_same_operands(bench_case, expected, wide, 2e-5);
  narrow.memories[1] = wide.memories[1];
  expect_same_operands(bench_case, wide, narrow, 0);
}

TEST(CudaLaunchers, MultiplyBatchesOfWeights) {
  for (const KernelKind kind : {kGemmForward, kGemmDgrad, kGemmWgrad}) {
    Kernel kernel = small_kernel(info(kind));
    kernel.dims[3] = 3;
    BenchCase bench_case = default_case(kernel);
    expect_agreement(bench_case, false);
    if (kind == kGemmDgrad) continue;
    bench_case.operands[kind == kGemmForward ? 2 : 3].layout = {
        .rows = 1, .columns = 17, .row_stride = 17, .inner = {.count = 3, .stride = 17}};
    expect_agreement(bench_case, false);
  }
}

TEST(CudaLaunchers, OfImagesRefuseOtherTypes) {
  const BenchCase bench_case = default_case(small_kernel(info(kQuantize), Dtype::kBf16));
  CaseOperands operands(bench_case, false);
  EXPECT_THROW(run_on_gpu(bench_case, operands), Error);
}

}  // namespace
}  // namespace stepcast
