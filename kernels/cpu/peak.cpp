#include "kernels/cpu/peak.h"

#include <algorithm>
#include <chrono>

#ifdef __x86_64__
#include <cpuid.h>
#endif

namespace stepcast::cpu {
namespace {

/// The number of independent chains of fused multiply-adds (FMAs). At least eight are needed to
/// saturate two FMA units with a four-cycle latency. Twelve chains and their two constant operands
/// still fit in sixteen vector registers.
constexpr int kChains = 12;
constexpr int kLength = 20'000;  // iterations per timed run; a run takes about 50 us
constexpr int kRuns = 200;

template <int bytes>
struct Vector {
  using Type __attribute__((vector_size(bytes))) = float;
};

/// The constant operands of the fused multiply-adds. They are volatile so that the compiler cannot
/// evaluate the benchmark loop at compile time.
volatile float g_factor = 0.999F, g_summand = 0.001F;

/// Runs the FMA chains. The result depends on every operation, so that none is optimized away.
template <int bytes>
inline __attribute__((always_inline)) float run_chains() {
  using V = typename Vector<bytes>::Type;
  V chains[kChains];
  const V factor = V{} + g_factor, summand = V{} + g_summand;
  for (V& chain : chains) chain = V{} + g_factor;
  for (int i = 0; i < kLength; ++i) {
#pragma GCC unroll 12
    for (V& chain : chains) chain = chain * factor + summand;
  }
  V all{};
  for (const V& chain : chains) all += chain;
  float sum = 0;
  for (int lane = 0; lane < bytes / 4; ++lane) sum += all[lane];
  return sum;
}

struct Width {
  int bytes;
  bool supported;
  float (*run)();
};

#ifdef __x86_64__
__attribute__((target("avx512f"))) float run_64() { return run_chains<64>(); }
__attribute__((target("avx2,fma"))) float run_32() { return run_chains<32>(); }
float run_16() { return run_chains<16>(); }

const Width kWidths[] = {{64, __builtin_cpu_supports("avx512f") != 0, run_64},
                         {32, __builtin_cpu_supports("fma") != 0, run_32},
                         {16, true, run_16}};
#else
float run_16() { return run_chains<16>(); }
const Width kWidths[] = {{16, true, run_16}};
#endif

double seconds_of(float (*run)()) {
  using Clock = std::chrono::steady_clock;
  const Clock::time_point begin = Clock::now();
  volatile float kept = run();
  (void)kept;
  return std::chrono::duration<double>(Clock::now() - begin).count();
}

}  // namespace

double measured_peak_flops() {
  double best = 0;
  for (const Width& width : kWidths) {
    if (!width.supported) continue;
    const int floats = width.bytes / 4;
    const double flops = 2.0 * kChains * kLength * floats;
    for (int run = 0; run < kRuns; ++run) best = std::max(best, flops / seconds_of(width.run));
  }
  return best;
}

double half_precision_factor() {
#ifdef __x86_64__
  unsigned int a = 0, b = 0, c = 0, d = 0;
  if (__get_cpuid_count(7, 0, &a, &b, &c, &d) != 0 && (d & (1U << 22)) != 0) return 16;
  if (__get_cpuid_count(7, 1, &a, &b, &c, &d) != 0 && (a & (1U << 5)) != 0) return 2;
#endif
  return 1;
}

}  // namespace stepcast::cpu
