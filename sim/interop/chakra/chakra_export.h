// Exports the programs of a scenario as Chakra traces, with the predicted time of every kernel.
#pragma once

#include <functional>
#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Writes the Chakra trace PREFIX.RANK.et for every rank, and PREFIX.groups.json. Throws as
/// build_programs() does, Error(kIo), and Error(kUnsupported) for what a trace can't hold.
void export_chakra(const Scenario& scenario, const std::string& prefix,
                   const std::function<void(std::size_t done, std::size_t ranks)>& progress = {});

}  // namespace stepcast
