// A published row whose programs are built once, so that `fit` can predict it with many profiles.
#pragma once

#include "sim/stepcast.h"

namespace stepcast {

struct PreparedRow {
  /// Throws what build_timed_programs() throws.
  explicit PreparedRow(Scenario row);

  /// Returns predict_step_time() of the scenario with these profiles in place of its own.
  Seconds predict(const StackProfile& stack, const NetworkProfile& network) const;

  Scenario scenario;
  Job job;
};

}  // namespace stepcast
