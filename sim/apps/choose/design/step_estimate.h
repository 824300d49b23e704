// Estimates a network design's step time from the simulation of a similar design.
#pragma once

#include "sim/apps/choose/design/network_design.h"

namespace stepcast {

/// Returns an optimistic estimate of the delay of `design`: the fraction by which its step is
/// longer than on an ideal network. It is extrapolated from `known_delay`, the simulated delay of
/// the design `known`. Returns 0 if the designs are too different to compare. The estimate is used
/// only to choose which designs to simulate.
double estimated_delay(const NetworkDesign& design, const NetworkDesign& known, double known_delay);

}  // namespace stepcast
