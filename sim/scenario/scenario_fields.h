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

/// The Note::code of an entry of a scenario's `left_out`. Its fields are "what" and "cause".
inline constexpr std::string_view kLeftOutByImport = "left_out_by_import";

/// Returns a warning for each entry of `list`, a scenario's optional `left_out`.
std::vector<Note> read_left_out(const std::optional<JsonValue>& list, Problems& problems);

}  // namespace stepcast
