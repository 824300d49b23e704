// Random numbers that are the same on every machine.
#pragma once

#include <cstdint>

namespace stepcast {

/// A seeded pseudorandom number generator: SplitMix64 (Steele, Lea and Flood 2014).
class RandomDraws {
 public:
  explicit RandomDraws(std::uint64_t seed) : state_(seed) {}

  std::uint64_t next() {
    std::uint64_t z = state_ += 0x9e3779b97f4a7c15ULL;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebULL;
    return z ^ (z >> 31);
  }
  /// Returns a uniform sample in [0, 1).
  double uniform() { return static_cast<double>(next() >> 11) * 0x1p-53; }
  /// Returns an approximately standard normal sample in [-6, 6], from a sum of twelve uniform
  /// samples. This avoids libm, whose last bits differ between machines.
  double normal() {
    double sum = -6;
    for (int i = 0; i < 12; ++i) sum += uniform();
    return sum;
  }

 private:
  std::uint64_t state_;
};

}  // namespace stepcast
