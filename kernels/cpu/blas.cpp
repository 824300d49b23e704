#include "kernels/cpu/blas.h"

#include <cblas.h>

#include <array>
#include <csetjmp>
#include <csignal>
#include <cstring>
#include <vector>

#include "kernels/cpu/gemm.h"
#include "sim/base/error.h"

namespace stepcast::cpu {
namespace {

/// Whole numbers from -8 to 8: their products and sums are exact in whatever order.
std::vector<float> whole_numbers(std::int64_t count) {
  std::vector<float> values;
  for (std::int64_t i = 0; i < count; ++i) values.push_back(static_cast<float>(i * 29 % 17 - 8));
  return values;
}

/// Outlives a crash of the product that works on it.
struct Trial {
  std::vector<float> a, b, c, want;
};

bool is_right(const Gemm& shape, Trial& trial) {
  auto& [a, b, c, want] = trial;
  a = whole_numbers(shape.m * shape.k);
  b = whole_numbers(shape.k * shape.n);
  want = c = whole_numbers(shape.m * shape.n);
  for (std::int64_t i = 0; i < shape.m; ++i)
    for (std::int64_t j = 0; j < shape.n; ++j) {
      float sum = 0;
      for (std::int64_t l = 0; l < shape.k; ++l)
        sum += a[static_cast<std::size_t>(shape.transpose_a ? l * shape.m + i : i * shape.k + l)] *
               b[static_cast<std::size_t>(shape.transpose_b ? j * shape.k + l : l * shape.n + j)];
      float& result = want[static_cast<std::size_t>(i * shape.n + j)];
      result = sum + shape.beta * result;
    }
  gemm(shape, a.data(), b.data(), c.data());
  return c == want;
}

/// The products of a linear layer, with more terms than OpenBLAS adds up at once; then small ones
/// and a single row, for which it has kernels of their own.
bool all_are_right(Trial& trial) {
  for (const auto& [m, n, k] :
       std::to_array<std::array<std::int64_t, 3>>({{35, 50, 400}, {8, 8, 8}, {1, 70, 33}}))
    for (const Gemm& shape :
         {Gemm{.m = m, .n = n, .k = k}, Gemm{.m = m, .n = n, .k = k, .transpose_b = true},
          Gemm{.m = m, .n = n, .k = k, .transpose_a = true, .beta = 1}})
      if (!is_right(shape, trial)) return false;
  return true;
}

sigjmp_buf before_crash;

/// Leads from an instruction that the processor does not have, or from memory that is not ours,
/// back to before_crash.
class CaughtCrashes {
 public:
  CaughtCrashes() {
    struct sigaction action {};
    action.sa_handler = [](int signal) { siglongjmp(before_crash, signal); };
    for (std::size_t i = 0; i < kSignals.size(); ++i) sigaction(kSignals[i], &action, &kept_[i]);
  }
  ~CaughtCrashes() {
    for (std::size_t i = 0; i < kSignals.size(); ++i) sigaction(kSignals[i], &kept_[i], nullptr);
  }
  CaughtCrashes(const CaughtCrashes&) = delete;
  CaughtCrashes& operator=(const CaughtCrashes&) = delete;

 private:
  static constexpr std::array<int, 4> kSignals{SIGILL, SIGSEGV, SIGBUS, SIGFPE};
  std::array<struct sigaction, 4> kept_{};
};

/// What is wrong with products; nullptr: nothing.
const char* fault_of_products() {
  Trial trial;
  const CaughtCrashes guard;
  if (const int signal = sigsetjmp(before_crash, 1); signal != 0) return strsignal(signal);
  return all_are_right(trial) ? nullptr : "wrong results";
}

/// A core type that OpenBLAS has kernels for, other than `chosen`, which this processor can run.
std::string other_core(const std::string& chosen) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma") && chosen != "Haswell")
    return "Haswell";
  if (__builtin_cpu_supports("avx") && chosen != "Sandybridge") return "Sandybridge";
  return __builtin_cpu_supports("sse4.2") && chosen != "Nehalem" ? "Nehalem" : "Prescott";
#else
  return "ARMV8";
#endif
}

}  // namespace

std::string blas_version() {
  return std::string(openblas_get_config()) + " (" + openblas_get_corename() + ")";
}

void check_products() {
  const char* const fault = fault_of_products();
  if (fault == nullptr) return;
  throw Error(ErrorKind::kUnsupported,
              blas_version() +
                  ", which multiplies matrices here, does not work on this processor: " + fault +
                  "; set OPENBLAS_CORETYPE=" + other_core(openblas_get_corename()) +
                  ", or install a newer OpenBLAS");
}

}  // namespace stepcast::cpu
