#include "sim/predict/result/network_notes.h"

#include <algorithm>

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/network/long_links.h"
#include "sim/topology/faults.h"
#include "sim/topology/network_kinds.h"

namespace stepcast {
namespace {

constexpr std::string_view kSlowFabricCode = "slow_fabric", kFaultsCode = "network_faults",
                           kWanBufferCode = "wan_buffer_limit";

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

Note network_profile_note(const NetworkProfile& profile, bool spans_nodes) {
  const MessageFields fields = {{"network_profile", profile.name}};
  return profile.has_slow_fabric && spans_nodes
             ? warning_note(kSlowFabricCode, profile.note, fields)
             : assumption_note(kNetworkProfileCode, profile.note, fields);
}

bool is_network_note(const Note& note) {
  return note.code == kLosslessCode || note.code == kNetworkProfileCode ||
         note.code == kSlowFabricCode || note.code == kFaultsCode || note.code == kWanBufferCode;
}

std::vector<Note> network_notes(const Scenario& scenario, const Report& report) {
  std::vector<Note> notes;
  const NetworkProfile& profile = scenario.network_profile;
  const bool is_slow = profile.has_slow_fabric && report.num_nodes > 1;
  if (scenario.num_gpus > 1 && !profile.note.empty() && !is_slow)
    notes.push_back(network_profile_note(profile, report.num_nodes > 1));
  if (report.num_nodes == 1) return notes;
  if (assumes_lossless_ethernet(scenario.topology))
    notes.push_back(assumption_note(kLosslessCode, kLosslessNote));
  if (is_slow) notes.push_back(network_profile_note(profile, true));
  std::string faults;
  for (const std::string& fault : fault_texts(scenario.topology))
    faults += (faults.empty() ? "faults: " : "; ") + fault;
  if (!faults.empty()) notes.push_back(warning_note(kFaultsCode, faults));
  if (const std::string wan = wan_buffer_note(scenario, report); !wan.empty())
    notes.push_back(warning_note(kWanBufferCode, wan,
                                 {{"connection_buffer", to_text(profile.connection_buffer)}}));
  return notes;
}

}  // namespace stepcast
