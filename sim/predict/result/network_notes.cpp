#include "sim/predict/result/network_notes.h"

#include <algorithm>

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/network/long_links.h"
#include "sim/topology/faults.h"
#include "sim/topology/network_kinds.h"

namespace stepcast {
namespace {

/// Returns a note if NCCL's buffer size, rather than bandwidth, limits transfers over the WAN, and
/// "" otherwise. An NCCL connection sends at most one buffer per round trip. The buffers count as
/// the limit if the WAN is less than half busy, and a ring's two connections at that rate saturate
/// neither the NIC nor the WAN link.
std::string wan_buffer_note(const Scenario& scenario, const Report& report) {
  constexpr double kBusyWan = 0.5;
  const auto wan = std::ranges::find(report.hot_links, place_of(LinkKind::kWan), &HotLink::place);
  if (wan == report.hot_links.end() || wan->busy >= kBusyWan) return "";
  const NetworkProfile& profile = scenario.network_profile;
  const WanLink& longest = *std::ranges::max_element(scenario.topology.wan, {}, &WanLink::latency);
  const BytesPerSec rate(connection_rate(profile, Protocol::kSimple, longest.latency));
  if (rate * 2 >= std::min(scenario.topology.node.nic_bandwidth, longest.bandwidth)) return "";
  return "NCCL's buffers limit transfers over the WAN, which is " +
         printed("%.0f", 100 * wan->busy) + " % busy: a connection sends " +
         to_text(profile.connection_buffer) + " per round trip of " + to_text(longest.latency * 2) +
         ", or " + to_text(rate) +
         ". To predict a larger NCCL_BUFFSIZE, add --set "
         "topology.network_profile.connection_buffer=64MiB";
}

}  // namespace

bool assumes_lossless_ethernet(const Topology& topology) {
  return network_kind_of(topology).profile == "nccl-roce" ||
         std::ranges::any_of(fabrics_of(topology), [](const FabricSpec* fabric) {
           return fabric->uplink_efficiency < 1;
         });
}

bool warns_of_slow_fabric(const Scenario& scenario, const Report& report) {
  return scenario.network_profile.has_slow_fabric && report.num_nodes > 1;
}

std::vector<Note> network_notes(const Scenario& scenario, const Report& report) {
  std::vector<Note> notes;
  if (report.num_nodes == 1) return notes;
  if (assumes_lossless_ethernet(scenario.topology))
    notes.push_back(assumption_note(kLosslessCode, kLosslessNote));
  if (warns_of_slow_fabric(scenario, report))
    notes.push_back(warning_note("slow_fabric", scenario.network_profile.note,
                                 {{"network_profile", scenario.network_profile.name}}));
  std::string faults;
  for (const std::string& fault : fault_texts(scenario.topology))
    faults += (faults.empty() ? "faults: " : "; ") + fault;
  if (!faults.empty()) notes.push_back(warning_note("network_faults", faults));
  if (const std::string wan = wan_buffer_note(scenario, report); !wan.empty())
    notes.push_back(
        warning_note("wan_buffer_limit", wan,
                     {{"connection_buffer", to_text(scenario.network_profile.connection_buffer)}}));
  return notes;
}

}  // namespace stepcast
