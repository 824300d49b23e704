// Turns verdicts into a pass or a failure, for an acceptance test or a regression check.
#pragma once

#include <optional>
#include <string>

#include "sim/report/verdict.h"

namespace stepcast {

inline bool has_comparable_memory(const Verdict& verdict) {
  return verdict.memory && verdict.partial_memory == PartialMemory::kNo;
}

struct Acceptance {
  /// The deviations that fail a run.
  bool slower = false, faster = false, more_memory = false, less_memory = false;
  /// Whether every log must give a peak memory. `outside` checks only the peaks that logs give.
  bool needs_memory = false;
  /// The allowed relative deviation from the prediction. If unset, the 90 % interval applies.
  std::optional<double> tolerance = {};

  bool is_given() const { return slower || faster || more_memory || less_memory; }
  /// Returns why `verdict` fails, or "" if it passes.
  std::string failure_of(const Verdict& verdict) const;
};

}  // namespace stepcast
