// Computes the distribution of the transfer time on the most loaded cable, when ECMP hashing
// assigns flows to cables at random. Each cable's flow count is binomial.
#pragma once

#include <compare>
#include <cstdint>
#include <map>

namespace stepcast {

/// The random load of one cable: each of `flows` flows is hashed onto it with probability 1 /
/// `choices`.
struct CableLoad {
  std::int64_t flows = 0, choices = 1;
  double flow_time = 0;  ///< the time that one flow needs on the cable
  auto operator<=>(const CableLoad&) const = default;
};

struct BusiestCable {
  double mean = 0, p10 = 0, p90 = 0;
};

/// Returns the mean and the 10th and 90th percentiles of max(T, `least`), where T is the transfer
/// time of the busiest cable. `cables` maps each load to the number of cables that have it. The
/// cables are treated as independent, so P(T <= t) is the product over all cables of
/// BinomialCDF(floor(t / flow_time); flows, 1 / choices).
BusiestCable busiest_cable(const std::map<CableLoad, std::int64_t>& cables, double least);

}  // namespace stepcast
