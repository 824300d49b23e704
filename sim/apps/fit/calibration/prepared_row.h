// The scenario of a published step-time measurement, with its per-rank programs built once, so that
// `stepcast fit` can predict it with many candidate profiles.
#pragma once

#include "sim/stepcast.h"

namespace stepcast {

struct PreparedRow {
  /// Builds the per-rank programs of the scenario `row`. Throws the errors of
  /// build_timed_programs().
  explicit PreparedRow(Scenario row);

  /// Returns the predicted step time of the stored scenario, using the given software profile
  /// (`stack`) and network profile in place of the scenario's own.
  Seconds predict(const StackProfile& stack, const NetworkProfile& network) const;

  Scenario scenario;
  Job job;
};

}  // namespace stepcast
