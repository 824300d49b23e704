// Builds a report's notes about the network: modeling assumptions, configured faults, and
// bottlenecks that link utilization does not reveal.
#pragma once

#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

inline constexpr const char* kLosslessCode = "lossless_fabric";
inline constexpr const char* kLosslessNote =
    "assumes a tuned, lossless fabric: congestion control, PFC and switch buffers are not "
    "simulated";

/// Returns whether the topology appears to use Ethernet, judging by its network profile and uplink
/// efficiency. Ethernet is simulated as lossless, so reports then show kLosslessNote.
bool assumes_lossless_ethernet(const Topology& topology);

/// The code of the network profile's caveat, which only the details of a report show.
inline constexpr std::string_view kNetworkProfileCode = "network_profile";

/// Returns the `note` of `profile`. It is a warning if it tells of a slow fabric that the job uses.
Note network_profile_note(const NetworkProfile& profile, bool spans_nodes);

/// Returns whether `note` comes from network_notes().
bool is_network_note(const Note& note);

/// Returns the notes about the network's modeling assumptions, faults and bottlenecks.
/// `report.num_nodes` and `report.hot_links` must already be set.
std::vector<Note> network_notes(const Scenario& scenario, const Report& report);

}  // namespace stepcast
