// Estimates a network design's step time from the simulation of a similar design.
#pragma once

#include "sim/design/network_design.h"

namespace stepcast {

/// Returns an optimistic estimate of the fraction by which `design` lengthens the step of an ideal
/// network, if `known` lengthens it by `known_delay`. Returns 0 if `known` says nothing about it.
/// The estimate only chooses what to simulate, and is no part of any result.
double estimated_delay(const NetworkDesign& design, const NetworkDesign& known, double known_delay);

}  // namespace stepcast
