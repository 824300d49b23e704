// The profiler's view of a GPU, on an emulated one: that what is asked for happens. Its times say
// nothing.
#include "kernels/cuda/cuda_profiler/cuda_gpu.h"

#include <gtest/gtest.h>

#include "kernels/gpu_profiler/gpu_bench.h"
#include "kernels/gpu_profiler/gpu_stopwatch.h"
#include "sim/base/error.h"
#include "tests/support/small_kernels.h"

namespace stepcast {
namespace {

constexpr std::int64_t kBytes = 4096 * sizeof(float);

std::vector<float> floats(const std::byte* memory) {
  std::vector<float> values(kBytes / sizeof(float));
  copy_bytes(memory, values.data(), kBytes, nullptr);
  synchronize_device();
  return values;
}

/// `bytes` of a GPU, all floats with one value.
std::byte* filled(CudaGpu& gpu, float value) {
  std::byte* const memory = gpu.allocate(kBytes);
  const std::vector<float> values(kBytes / sizeof(float), value);
  gpu.upload(std::as_bytes(std::span(values)), memory);
  return memory;
}

TEST(CudaGpu, SaysWhatItIs) {
  const CudaGpu gpu(0, {{"cublaslt", "130000"}});
  EXPECT_EQ(gpu.facts().name, "emulated GPU");
  EXPECT_EQ(gpu.facts().num_sms, 4);
  EXPECT_EQ(gpu.facts().major, 9);
  EXPECT_EQ(gpu.facts().l2_bytes, 1 << 20);
  EXPECT_EQ(gpu.facts().bus_id, "0000:00:00.0");
  EXPECT_EQ(gpu.facts().peers, 0);
  EXPECT_EQ(gpu.facts().versions.back(),
            (std::pair<std::string, std::string>("cublaslt", "130000")));
  EXPECT_NO_THROW(require_gpu(cuda_presence(), 0));
  EXPECT_THROW(require_gpu(cuda_presence(), 1), Error);
}

// y += x by any number of blocks: 1 + 3 passes of 0.5.
TEST(CudaGpu, AReductionAddsAsOftenAsItIsTold) {
  CudaGpu gpu(0, {});
  for (const int blocks : {1, 3}) {
    std::byte *const x = filled(gpu, 0.5F), *const y = filled(gpu, 1);
    gpu.reduce(GpuLane::kBeside, blocks, x, y, kBytes, 3);
    gpu.wait();
    for (const float sum : floats(y)) ASSERT_EQ(sum, 2.5F);
  }
}

TEST(CudaGpu, AMessageIsCopiedByItsBlocks) {
  CudaGpu gpu(0, {});
  for (const int blocks : {1, 3}) {
    std::byte *const x = filled(gpu, 0.5F), *const y = filled(gpu, 1);
    gpu.move(GpuLane::kBeside, blocks, x, y, kBytes, 2);
    gpu.wait();
    EXPECT_EQ(floats(y), floats(x));
  }
}

TEST(CudaGpu, CopiesAndRepeats) {
  CudaGpu gpu(0, {});
  std::byte *const x = filled(gpu, 7), *const y = filled(gpu, 0);
  gpu.copy(GpuLane::kMain, x, y, kBytes, 2);
  gpu.copy_to_host(GpuLane::kBeside, x, kBytes, 2);
  gpu.wait();
  EXPECT_EQ(floats(y), floats(x));
  const std::vector<float> period = {1, 2, 3};
  std::byte* const from = gpu.allocate(12);
  gpu.upload(std::as_bytes(std::span(period)), from);
  gpu.repeat(from, 12, y, kBytes);
  const std::vector<float> repeated = floats(y);
  for (std::size_t i = 0; i < repeated.size(); ++i) ASSERT_EQ(repeated[i], period[i % 3]) << i;
}

TEST(CudaGpu, MarksAreMomentsInTheirOrder) {
  CudaGpu gpu(0, {});
  for (int i = 0; i < 2; ++i) {
    gpu.forget_marks();
    const GpuDevice::Mark from = gpu.mark(GpuLane::kMain);
    EXPECT_EQ(from, 0u);
    gpu.flush_cache(GpuLane::kMain);
    const GpuDevice::Mark to = gpu.mark(GpuLane::kMain);
    gpu.hold(GpuLane::kBeside, to);
    gpu.wait();
    EXPECT_GT(gpu.seconds(from, to), 0);
    EXPECT_LT(gpu.seconds(to, from), 0);
  }
}

/// No sensors: an emulated GPU has none.
class Nothing final : public GpuSensors {
 public:
  SensorReadings state() const override { return {}; }
  std::optional<std::vector<GpuProcess>> processes() const override { return std::nullopt; }
  std::string driver_version() const override { return ""; }
  std::vector<std::string> missing() const override { return {}; }
};

// Every kind of kernel of the catalogue that GPUs have, through the bench and the stopwatch, as a
// profile times them.
TEST(CudaGpu, KernelsOfTheCatalogueRunOnABenchsOperands) {
  CudaGpu gpu(0, {});
  std::vector<BenchCase> cases;
  for (const KernelInfo& row : kernel_table()) {
    if (gpu.launchers()[static_cast<std::size_t>(row.kind)] == nullptr) continue;
    if (row.family == KernelFamily::kConvolution || row.work.needs_own_time ||
        row.report_class == "routing") {
      cases.push_back(default_case(small_kernel(row)));
      continue;
    }
    if (row.family != KernelFamily::kMemoryBound && row.family != KernelFamily::kGemm) continue;
    const bool flat = num_dims(row) == 1;
    cases.push_back(default_case(
        {.kind = row.kind,
         .dtype = row.report_class == "compression" ? Dtype::kFp32 : Dtype::kBf16,
         .dims = {flat ? 1024 : 32, flat ? 0 : 64, row.dim_names[2].empty() ? 0 : 32}}));
  }
  GpuBench bench(gpu, cases);
  const Nothing sensors;
  GpuWatch watch(sensors, {});
  const SystemClock clock;
  const HostTime host{.clock = clock, .sleep = [](double) {}};
  HeadStart head_start(gpu, clock);
  GpuStopwatch stopwatch(gpu, watch, host, head_start, nullptr);
  for (const BenchCase& one : cases) {
    ASSERT_EQ(bench.refusal(one.kernel), "") << to_text(one.kernel);
    const Trial trial = bench.trial(one.kernel);
    EXPECT_GT(stopwatch.sample(trial, 0, 1).seconds, 0) << to_text(one.kernel);
    EXPECT_TRUE(stopwatch.works()) << stopwatch.failure();
  }
}

TEST(CudaGpu, NeverTimesItsOwnAttentionInPlaceOfCudnns) {
  CudaGpu gpu(0, {});
  gpu.select({.cudnn_attention = true});
  for (const KernelKind kind :
       {KernelKind::kFlashAttentionForward, KernelKind::kFlashAttentionBackward}) {
    const BenchCase attention = default_case(small_kernel(info(kind), Dtype::kBf16));
    GpuBench bench(gpu, {attention});
    EXPECT_THROW(bench.trial(attention.kernel).run(0), Error);  // The emulation has no cuDNN.
  }
  EXPECT_TRUE(gpu.implementations().empty());
}

// The emulation has no cuDNN, so the forward pass falls back as it does for an unsupported shape.
TEST(CudaGpu, NamesTheAttentionKernelsThatRan) {
  CudaGpu gpu(0, {});
  EXPECT_TRUE(gpu.implementations().empty());
  const KernelInfo& row = info(KernelKind::kFlashAttentionForward);
  const std::vector<BenchCase> cases = {default_case(small_kernel(row, Dtype::kFp32)),
                                        default_case(small_kernel(row, Dtype::kBf16))};
  GpuBench bench(gpu, cases);
  for (const BenchCase& one : cases)
    for (int launch = 0; launch < 2; ++launch) bench.trial(one.kernel).run(0);
  ASSERT_EQ(gpu.implementations().size(), 1u);
  EXPECT_EQ(gpu.implementations().front().first, row.name);
  EXPECT_EQ(gpu.implementations().front().second,
            "stepcast's fp32 kernel (1 shape), stepcast's tensor-core kernel (1 shape)");
}

}  // namespace
}  // namespace stepcast
