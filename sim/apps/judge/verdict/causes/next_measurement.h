// Chooses the measurement that best tells the remaining causes apart, for its effort.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/judge/verdict/causes/hypotheses.h"
#include "sim/apps/judge/verdict/causes/symptoms.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

struct NextMeasurement {
  std::string_view code;
  double minutes;  ///< the user's assumed effort, with any change of code and restart
  std::string instruction;
  std::string argument;  ///< the value of --measured that hands the result back
  /// What it measures. If the first symptom is known, the measurement has been made.
  std::vector<const Symptom*> symptoms;
  std::string command = {};  ///< the shell command that makes it, if there is one

  /// Returns the result for a job in the state `faulty` that differs most from those for `healthy`
  /// and for `rival`, the likeliest other cause. The measured step takes `step` seconds.
  std::string outcome(const StepState& faulty, const StepState& healthy, const StepState& rival,
                      double step) const;
};

/// Returns the measurements that can be made for `run`. `smaller` is the symptom of the smaller job
/// that can be run, or null.
std::vector<NextMeasurement> possible_measurements(const MeasuredRun& run, bool is_about_memory,
                                                   const Symptom* smaller);

/// Returns the best of `candidates` given the `known` readings, or nothing if none would help.
std::optional<NextMeasurement> best_measurement(std::span<const NextMeasurement> candidates,
                                                std::span<const SymptomReading> known,
                                                std::span<const Hypothesis> hypotheses,
                                                const StepState& healthy);

}  // namespace stepcast
