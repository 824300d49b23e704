// Declares the top-level fields of a scenario file.
#pragma once

#include "sim/base/fields/field_table.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Bit flags that specify what becomes invalid when a scenario field changes. kBesideTheRun marks
/// fields that do not affect execution, such as prices: measurements of the run remain valid when
/// they change.
enum ScenarioEffect : std::uint8_t {
  /// If the field is overridden, the scenario's published measurements no longer apply.
  kOfTheWorkload = 1,
  kOfOwnCluster = 2,  ///< The field, such as "placement", is valid only for one topology.
  kBesideTheRun = 4,
};

FieldTable<Scenario> scenario_fields();

}  // namespace stepcast
