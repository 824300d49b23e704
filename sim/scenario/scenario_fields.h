// Declares the top-level fields of a scenario file.
#pragma once

#include "sim/base/fields/field_table.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Flags that say what a change of a scenario's field invalidates. A field with kBesideTheRun, such
/// as a price, may change without invalidating measurements of the run.
enum ScenarioEffect : std::uint8_t {
  kOfTheWorkload = 1,  ///< A change of the field invalidates published measurements.
  kOfOwnCluster = 2,   ///< The field's value does not carry over to another topology.
  kBesideTheRun = 4,
};

FieldTable<Scenario> scenario_fields();

}  // namespace stepcast
