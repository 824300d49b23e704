// Exponential, logarithm and normal distribution from additions, products and quotients alone:
// equal bits on every machine, which libm's are not.
#pragma once

namespace stepcast {

/// e^x, to some 1e-15. 0 and infinity where doubles end.
double exponential(double x);
/// Of a positive number, to some 1e-15.
double natural_log(double x);
/// The share of a normal distribution that lies below x standard deviations from its mean, to 1e-7
/// (Abramowitz and Stegun 1964, 26.2.17).
double normal_below(double x);

}  // namespace stepcast
