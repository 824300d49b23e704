#include "sim/base/numerics/portable_math.h"

#include <bit>
#include <cmath>
#include <cstdint>
#include <limits>

namespace stepcast {
namespace {

constexpr double kLog2 = 0.693147180559945309417;

}  // namespace

double exponential(double x) {
  if (x > 709.7) return std::numeric_limits<double>::infinity();
  if (x < -744.5) return 0;
  const double halvings = std::floor(x / kLog2 + 0.5);
  const double rest = x - halvings * kLog2;  // |rest| <= ln(2) / 2, about 0.35
  double term = 1, sum = 1;
#pragma GCC unroll 19
  for (int n = 1; n < 20; ++n) sum += term *= rest / n;
  const int power = static_cast<int>(halvings);
  if (std::abs(power) > 1000) return std::ldexp(sum, power);
  // Multiply by 2^power, built from its bit pattern. This is exact, and faster than ldexp().
  return sum * std::bit_cast<double>(static_cast<std::uint64_t>(1023 + power) << 52);
}

double natural_log(double x) {
  if (x == 1) return 0;  // A shortcut for a common argument: most parallelism degrees are 1.
  int exponent = 0;
  double mantissa = std::frexp(x, &exponent);  // in [0.5, 1)
  if (mantissa < 0.70710678118654752) {
    mantissa *= 2;
    --exponent;
  }
  // `square` is at most 0.03, so the series below converges quickly.
  const double part = (mantissa - 1) / (mantissa + 1), square = part * part;
  double term = part, sum = 0;
#pragma GCC unroll 12
  for (int n = 1; n < 24; n += 2) {
    sum += term / n;
    term *= square;
  }
  return 2 * sum + exponent * kLog2;
}

double normal_below(double x) {
  constexpr double kFactors[] = {0.319381530, -0.356563782, 1.781477937, -1.821255978, 1.330274429};
  constexpr double kDensityAtMean = 0.39894228040143268;
  const double t = 1 / (1 + 0.2316419 * std::abs(x));
  double power = t, sum = 0;
  for (const double factor : kFactors) {
    sum += factor * power;
    power *= t;
  }
  const double above = kDensityAtMean * exponential(-x * x / 2) * sum;
  return x > 0 ? 1 - above : above;
}

}  // namespace stepcast
