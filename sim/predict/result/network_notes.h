// What a reader of a report has to know about the network: assumptions, faults and hidden limits.
#pragma once

#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

inline constexpr const char* kLosslessNote =
    "assumes a tuned, lossless fabric: congestion control, PFC and switch buffers are not "
    "simulated";

/// Returns whether a topology's network is Ethernet, as far as its routing and profile tell.
bool assumes_lossless_ethernet(const Topology& topology);

/// Returns whether network_notes() includes the note of the network profile, so that even a short
/// answer shows it.
bool warns_of_slow_fabric(const Scenario& scenario, const Report& report);

/// Returns the notes for a report whose `num_nodes` and `hot_links` are set.
std::vector<Note> network_notes(const Scenario& scenario, const Report& report);

}  // namespace stepcast
