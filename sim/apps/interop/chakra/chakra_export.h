// Exports the programs of a scenario as Chakra traces, with the predicted time of every kernel.
#pragma once

#include <functional>
#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Writes the Chakra trace PREFIX.RANK.et for every rank, and the process groups to
/// PREFIX.groups.json, which replace an older export as a whole. Throws the errors of
/// build_programs(), check_derived_output() and FileSet, and Error(kUnsupported) if the scenario
/// cannot be represented as Chakra traces.
void export_chakra(const Scenario& scenario, const std::string& prefix,
                   const std::function<void(std::size_t done, std::size_t ranks)>& progress = {});

}  // namespace stepcast
