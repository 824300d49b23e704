// Exponential, logarithm and normal CDF built from basic arithmetic only. Unlike those of libm, the
// results are bit-identical on every machine.
#pragma once

namespace stepcast {

/// Returns e^x, accurate to about 1e-15. Underflows to 0 and overflows to infinity.
double exponential(double x);
/// Returns the natural logarithm of a positive number, accurate to about 1e-15.
double natural_log(double x);
/// Returns the standard normal CDF at x, accurate to 1e-7 (Abramowitz and Stegun 1964, 26.2.17).
double normal_below(double x);

}  // namespace stepcast
