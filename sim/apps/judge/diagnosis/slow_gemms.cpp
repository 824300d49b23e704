// Compares the traced GEMM times with the device profile. Only the fastest rank is compared, since
// slow ranks are reported as a separate cause.
#include <algorithm>

#include "sim/apps/judge/diagnosis/causes.h"
#include "sim/base/numerics/statistics.h"

namespace stepcast {
namespace {

/// The profiler adds about this much to a kernel's time. is_slow() allows for it, so that tiny
/// GEMMs are not reported as slow.
constexpr Seconds kTimingError(5e-6);

struct GemmTimes {
  Kernel kernel;
  Seconds measured, expected;
  double calls = 0;  ///< the number of timed calls on all ranks

  bool is_slow() const { return measured > expected * kSlowFactor + kTimingError; }
};

std::string evidence_of(const GemmTimes& gemm, const Hardware& hardware) {
  return to_text(gemm.kernel) + " takes " + to_text(gemm.measured) + " (" +
         to_text(flops_of(gemm.kernel) / gemm.measured) + "); the profile " +
         hardware.device_profile().name + " gives " + to_text(gemm.expected) + ".";
}

}  // namespace

Cause slow_gemms(const TracedRun& run, const Hardware& hardware) {
  Cause cause{.key = "slow_gemm",
              .title = "GEMMs below the device profile",
              .advice =
                  "Check the GPUs' power limit and clocks, and pad the sizes to multiples of "
                  "64. Collectives that run at the same time slow GEMMs down, too."};
  std::map<std::string, GemmTimes> gemms;
  for (const RankTimeline& trace : run.traces)
    for (const auto& [kernel, times] : trace.kernels) {
      if (info(kernel.kind).family != KernelFamily::kGemm || times.empty()) continue;
      const std::optional<Seconds> expected = hardware.kernel_time(kernel);
      if (!expected) continue;
      const Seconds measured = from_micros(median(times));
      GemmTimes& gemm =
          gemms.try_emplace(to_text(kernel), GemmTimes{kernel, measured, *expected}).first->second;
      gemm.measured = std::min(gemm.measured, measured);
      gemm.calls += static_cast<double>(times.size());
    }
  std::erase_if(gemms, [](const auto& entry) { return !entry.second.is_slow(); });
  if (gemms.empty()) return cause;

  std::multimap<Seconds, const GemmTimes*, std::greater<>> by_loss;
  for (const auto& [name, gemm] : gemms)
    by_loss.emplace((gemm.measured - gemm.expected) * gemm.calls, &gemm);
  for (const auto& [loss, gemm] : by_loss)
    if (cause.evidence.size() < kMaxEvidence)
      cause.evidence.push_back(evidence_of(*gemm, hardware));

  // The fraction of each kernel's time that would be saved if slow GEMMs ran at their expected
  // speed, indexed by trace and kernel.
  std::vector<std::vector<double>> shares;
  for (const RankTimeline& trace : run.traces) {
    cause.ranks.push_back(trace.process.rank);
    std::vector<double>& own = shares.emplace_back();
    for (const OperatorSamples& timed : trace.kernels) {
      const auto slow = gemms.find(to_text(timed.kernel));
      own.push_back(slow == gemms.end() ? 0 : 1 - slow->second.expected / slow->second.measured);
    }
  }
  const auto share = [&](std::size_t t, const DeviceOp& op) {
    return op.detail == kNoIndex ? 0 : shares[t][op.detail];
  };
  cause.cost = time_saved(run, {.kernel = share});
  return cause;
}

}  // namespace stepcast
