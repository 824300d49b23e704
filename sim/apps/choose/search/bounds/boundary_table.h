// Computes and caches the sizes of the messages between pipeline stages. The sizes are read from
// the program generated for a small two-stage pipeline, which avoids duplicating the program
// generator's rules here.
#pragma once

#include <cstdint>
#include <map>

#include "sim/plan/fields/fields.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct BoundaryMessages {
  Bytes activation, gradient;
  bool awaited = false;  ///< whether later kernels wait for a send to complete
};

class BoundaryTable {
 public:
  /// Creates an empty cache of pipeline message sizes. Keeps a reference to `scenario`.
  explicit BoundaryTable(const Scenario& scenario) : scenario_(scenario) {}

  /// Returns the sizes of the activation and gradient messages between the plan's pipeline stages.
  /// The reference is valid for the lifetime of this table.
  const BoundaryMessages& of(const Plan& plan);

 private:
  const Scenario& scenario_;
  std::map<PlanKey, BoundaryMessages> entries_;
};

}  // namespace stepcast
