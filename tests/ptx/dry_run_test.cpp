// Dry runs at real sizes: every launch of the GPU scenarios and of the profiler's grid is valid on
// each generation of GPUs, and costs the host a bounded number of instructions.
#include <gtest/gtest.h>

#include <filesystem>
#include <iostream>
#include <map>
#include <mutex>
#include <set>

#include "kernels/cuda/cuda_profiler/cuda_gpu.h"
#include "kernels/cuda/device/cuda_platform.h"
#include "kernels/cuda/device/nccl_exchange.h"
#include "kernels/gpu_profiler/gpu_bench.h"
#include "kernels/profiler/sweep.h"
#include "kernels/runtime/live/executor.h"
#include "sim/stepcast.h"
#include "tests/emulation/planted_fault.h"
#include "tests/support/environment.h"
#include "tests/support/thread_group.h"

namespace stepcast::emulation {
namespace {

/// The host's instructions per launch, without those of NVIDIA's libraries. At a few instructions
/// per cycle this is about a microsecond, a fraction of what the driver takes for a launch.
constexpr std::int64_t kMaxInstructions = 5000;

struct GpuKind {
  const char* name;
  int capability, sms;
  std::vector<Dtype> narrow_types;
};

/// The first has the least shared memory. Instructions are counted on it.
const std::vector<GpuKind> kGpuKinds = {{"RTX 4090", 89, 128, {Dtype::kFp8}},
                                        {"A100", 80, 108, {}},
                                        {"H200", 90, 132, {Dtype::kFp8}},
                                        {"B200", 100, 148, {Dtype::kFp8, Dtype::kFp4}}};

bool counts_instructions(const GpuKind& kind) {
  return kind.capability == kGpuKinds.front().capability;
}

/// Eight GPUs of a kind, with enough memory for every launch to be tried.
struct DryMachine {
  explicit DryMachine(const GpuKind& kind)
      : capability("CAPABILITY", kind.capability), sms("SMS", kind.sms) {}

  Setting capability, sms, dry{"DRY", 1}, gpus{"GPUS", 8}, memory{"MEMORY", 400'000'000'000};
};

/// Returns the host's instructions per launch that `issue` makes, or more than kMaxInstructions.
/// `issue` has run before, so that tables and plans exist.
std::int64_t instructions_per_launch(const std::function<void()>& issue) {
  const std::uint64_t before = Machine::instance().launches();
  issue();
  const auto launches = static_cast<std::int64_t>(Machine::instance().launches() - before);
  const std::int64_t per_launch = std::max<std::int64_t>(launches, 1);
  return count_instructions((kMaxInstructions + 1) * per_launch, issue) / per_launch;
}

/// Collects the counts of kernels, and checks them against the bound.
class HostWork {
 public:
  ~HostWork() {
    if (!counts_.empty())
      std::cout << counts_.size() << " kernels take at most " << most_
                << " host instructions per launch\n";
  }

  void count(const Kernel& kernel, const std::function<void()>& issue) {
    const std::string name = to_text(kernel);
    if (!can_count_instructions() || counts_.contains(name)) return;
    const std::int64_t count = counts_[name] = instructions_per_launch(issue);
    EXPECT_LE(count, kMaxInstructions) << name;
    most_ = std::max(most_, count);
  }

 private:
  std::map<std::string, std::int64_t> counts_;
  std::int64_t most_ = 0;
};

/// Repeats each launch of a step, to count its instructions.
class LaunchCounter final : public OpObserver {
 public:
  LaunchCounter(LiveDevice& device, HostWork& work) : device_(device), work_(work) {}
  void begins(std::uint32_t /*call*/, std::uint32_t /*op*/) override {}
  void ended(std::uint32_t /*call*/, std::uint32_t /*op*/) override {}
  void computes(const Launch& launch) override {
    if (counts) work_.count(launch.kernel, [&] { device_.launch(Stream::kCompute, launch); });
  }

  bool counts = false;

 private:
  LiveDevice& device_;
  HostWork& work_;
};

/// Runs two steps with a GPU for each rank. If `work` is given, the second step counts into it.
void run_dry(const Scenario& scenario, const GpuKind& kind, HostWork* work) {
  const DryMachine machine(kind);
  Job job = build_programs(scenario);
  // Initial values would take minutes to draw, and a dry run reads none.
  for (Program& program : job.programs) program.weights.clear();
  const int ranks = static_cast<int>(job.ranks.size());
  const CudaPlatform platform(GpuPlacement(ranks, ranks), nccl_exchange);
  const CountingTask task(scenario.model.vocab_size, 1);
  std::mutex one_rank_at_a_time;
  HostWork unused;
  ThreadGroup({.ranks = ranks, .mailbox_bytes = 1 << 28}).run([&](RankContext& context) {
    const LiveRank rank = connect(job, context, platform);
    LaunchCounter counter(*rank.device, work != nullptr ? *work : unused);
    Executor executor(job.programs[rank.place.program], rank, {.observer = &counter});
    executor.run_step(task);
    barrier(*rank.world);
    // Launches are counted for the whole process. No rank waits for another in a dry run.
    const std::lock_guard lock(one_rank_at_a_time);
    counter.counts = work != nullptr;
    executor.run_step(task);
    return 0;
  });
}

void run_dry_on_every_kind(const Scenario& scenario) {
  HostWork work;
  for (const GpuKind& kind : kGpuKinds) {
    SCOPED_TRACE(kind.name);
    run_dry(scenario, kind, counts_instructions(kind) ? &work : nullptr);
  }
}

std::vector<std::string> gpu_scenarios() {
  std::set<std::string> names;
  for (const auto& file : std::filesystem::directory_iterator(STEPCAST_SOURCE_DIR "/scenarios"))
    if (file.path().filename().string().starts_with("live-gpu-")) names.insert(file.path().stem());
  return {names.begin(), names.end()};
}

Scenario shipped(const std::string& name, const std::vector<std::string>& changes = {}) {
  return load_changed_scenario(name, Library{STEPCAST_SOURCE_DIR}, changes);
}

class DryRun : public testing::TestWithParam<std::string> {};

TEST_P(DryRun, HasValidAndCheapLaunches) { run_dry_on_every_kind(shipped(GetParam())); }

INSTANTIATE_TEST_SUITE_P(Shipped, DryRun, testing::ValuesIn(gpu_scenarios()), [](const auto& test) {
  std::string name = test.param;
  std::replace_if(
      name.begin(), name.end(), [](char c) { return c == '-' || c == '.'; }, '_');
  return name;
});

TEST(DryRunOfExtremes, WideRows) {
  run_dry_on_every_kind(
      shipped("live-gpu-7b-recompute", {"model.num_layers=1", "model.hidden_size=12288",
                                        "model.num_heads=96", "model.num_kv_heads=96"}));
}

TEST(DryRunOfExtremes, LongSequences) {
  run_dry_on_every_kind(
      shipped("live-gpu-7b-recompute", {"model.num_layers=1", "training.seq_len=131072"}));
}

TEST(DryRunOfExtremes, MoreSequencesThanAGridHasBlocksInZ) {
  run_dry_on_every_kind(shipped(
      "live-gpu-125m", {"model.num_layers=1", "training.seq_len=4", "plan.micro_batch_size=65536",
                        "training.global_batch_size=65536"}));
}

// 16,384 tokens with a vocabulary of 262,144 have 2^32 logits.
TEST(DryRunOfExtremes, MoreLogitsThanAnIntHolds) {
  run_dry_on_every_kind(
      shipped("live-gpu-7b-recompute",
              {"model.num_layers=1", "model.vocab_size=262144", "training.seq_len=16384"}));
}

/// The grid is slow to prepare and to count. By default it runs on one kind of GPU, and only the
/// smallest and the largest shape of each kind and type of kernel are counted.
bool is_thorough() { return from_environment("STEPCAST_THOROUGH_DRY_RUNS", 0) != 0; }

void run_grid_dry(const GpuKind& kind) {
  const DryMachine machine(kind);
  std::vector<Dtype> types = {Dtype::kBf16, Dtype::kFp16, Dtype::kFp32, Dtype::kTf32};
  types.insert(types.end(), kind.narrow_types.begin(), kind.narrow_types.end());
  std::vector<BenchCase> cases;
  for (const Kernel& kernel : grid(full_gpu_grid(types))) cases.push_back(default_case(kernel));
  std::map<std::pair<KernelKind, Dtype>, std::set<std::int64_t>> sizes;
  for (const BenchCase& one : cases) sizes[{one.kernel.kind, one.kernel.dtype}].insert(one.bytes());

  CudaGpu gpu(0, {});
  GpuBench bench(gpu, cases);
  HostWork work;
  std::size_t launched = 0;
  for (const BenchCase& one : cases) {
    if (gpu.launchers()[static_cast<std::size_t>(one.kernel.kind)] == nullptr) continue;
    ASSERT_EQ(bench.refusal(one.kernel), "") << to_text(one.kernel);
    const Trial trial = bench.trial(one.kernel);
    try {
      trial.run(0);
    } catch (const Error& error) {
      ADD_FAILURE() << to_text(one.kernel) << ": " << error.what();
      Machine::instance().reset();
      continue;
    }
    ++launched;
    const std::set<std::int64_t>& of_kind = sizes[{one.kernel.kind, one.kernel.dtype}];
    const bool is_extreme = one.bytes() == *of_kind.begin() || one.bytes() == *of_kind.rbegin();
    if (counts_instructions(kind) && (is_extreme || is_thorough()))
      work.count(one.kernel, [&] { trial.run(0); });
  }
  std::cout << launched << " kernels of the grid were launched\n";
  EXPECT_GT(launched, 1000U);
}

TEST(DryRunOfTheGrid, HasValidAndCheapLaunches) {
  for (const GpuKind& kind : std::span(kGpuKinds).first(is_thorough() ? kGpuKinds.size() : 1)) {
    SCOPED_TRACE(kind.name);
    run_grid_dry(kind);
  }
}

TEST(HostWorkPerLaunch, ATableThatIsRebuiltAtEveryLaunchExceedsTheBound) {
  if (!can_count_instructions()) GTEST_SKIP() << "counting instructions needs x86-64";
  const Setting dry("DRY", 1);
  const DeviceMemory table(2048 * sizeof(float));
  const auto upload_new_table = [&] {
    std::vector<float> sines(2048);
    for (std::size_t i = 0; i < sines.size(); ++i) sines[i] = std::sin(static_cast<float>(i));
    copy_bytes(sines.data(), table.data(), table.size(), nullptr);
  };
  EXPECT_GT(instructions_per_launch(upload_new_table), kMaxInstructions);
}

}  // namespace
}  // namespace stepcast::emulation
