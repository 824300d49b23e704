// Reads the console log of verl: the configuration that it prints first, and a line for each step.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/interop/verl/verl_settings.h"
#include "sim/rl/rl_settings.h"

namespace stepcast {

struct VerlLog {
  std::optional<VerlSettings> settings = {};
  /// The figures below are medians of this many steps. The first step, and steps with a validation
  /// or a checkpoint, do not count.
  std::int64_t steps = 0;
  double prompt_mean = 0;
  ResponseLengths responses = {};  ///< the maximum response length is not set here
  Seconds reward_time{};
  MeasuredPhases measured = {};  ///< only the step time if the log has just a progress bar

  bool has_lengths() const { return responses.mean > 0 && prompt_mean > 0; }
};

/// Returns whether the first 16 MiB of `file` have verl's configuration or one of its steps.
bool is_verl_log(const std::string& file);

/// Reads the last run of the log. Throws Error(kIo) if the file cannot be read.
VerlLog read_verl_log(const std::string& file);

}  // namespace stepcast
