// The defaults and the measured runs of a question about RL.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "sim/question/defaults.h"
#include "sim/question/measurements.h"

namespace stepcast {

/// Implements defaults_for() for RL, with the settings of verl's examples.
QuestionDefaults rl_defaults(const OpenQuestion& question, const Library& library);

/// Reads logs of verl, and scenarios with `rl.measured`, and returns the change that gives their
/// evidence to a scenario. A log without lengths gets `response_length`, unless that is 0. Throws
/// Error if a file is neither.
std::string rl_observations(std::span<const std::string> paths, const MeasurementContext& context,
                            std::int64_t response_length);

}  // namespace stepcast
