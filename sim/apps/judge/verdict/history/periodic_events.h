// Finds evenly spaced events among others.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

namespace stepcast {

/// An event on an axis of steps or of seconds.
struct AxisEvent {
  std::size_t id = 0;
  double position = 0;
  double width = 0;   ///< the resolution of `position`; must be positive
  double chance = 0;  ///< the probability that a range of this width has an event by coincidence
};

struct PeriodicChain {
  std::vector<std::size_t> ids = {};  ///< the members, by position
  double period = 0;
  double evidence = 0;  ///< the log-likelihood ratio of a period against coincidence
};

/// Returns the chain with the most evidence, unless coincidence explains it. A chain may lack some
/// members, and may cover only a part of the axis.
std::optional<PeriodicChain> strongest_chain(std::vector<AxisEvent> events);

}  // namespace stepcast
