#include "sim/apps/interop/topologies/switch_models.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/apps/interop/topologies/fabric_hosts.h"
#include "sim/apps/interop/topologies/most_common.h"
#include "sim/base/text_encoding.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/parts/sizing.h"

namespace stepcast {
namespace {

struct SwitchModel {
  std::string part;        ///< the model's name in the hardware catalog; empty if it is not listed
  std::int64_t ports = 0;  ///< port count at the NICs' cable speed; 0 if unknown
  auto operator<=>(const SwitchModel&) const = default;
};

/// Returns the catalog model of the imported switch `own`, or null. Looks for a model name in the
/// switch's description, and then for a model with the same port count. The count is compared at
/// the speeds of its `fastest` cable and of a NIC's `port`, because a switch with split (breakout)
/// ports reports its count at the lower speed.
const NetworkPart* matching_switch(const SwitchSketch& own, double fastest, double port,
                                   const std::vector<const NetworkPart*>& parts) {
  const std::string description = lower_case(own.description);
  for (const NetworkPart* part : parts)
    if (description.find(part->name) != std::string::npos &&
        ports_at(*part, BytesPerSec(fastest)) > 0)
      return part;
  for (const double speed : {fastest, port})
    for (const NetworkPart* part : parts)
      if (std::ranges::count(part->modes, PortMode{BytesPerSec(speed), own.ports}) > 0 &&
          ports_at(*part, BytesPerSec(fastest)) > 0)
        return part;
  return nullptr;
}

std::vector<double> fastest_cables(const WiredNodes& nodes) {
  std::vector<double> speeds(nodes.sketch.switches.size());
  for (const HostSketch& host : nodes.sketch.hosts)
    for (const HostPort& port : host.ports) speeds[port.leaf] = nodes.port;
  for (const CableSketch& cable : nodes.sketch.cables)
    for (const std::size_t end : {cable.a, cable.b})
      speeds[end] = std::max(speeds[end], cable.speed);
  return speeds;
}

/// Returns the most common model of the leaf switches, and the most common model of the switches
/// above them.
std::pair<SwitchModel, SwitchModel> usual_models(const WiredNodes& nodes,
                                                 const NetworkHardware& hardware) {
  std::vector<const NetworkPart*> parts = parts_of_type(hardware, PartType::kSwitch);
  std::erase_if(parts, [](const NetworkPart* part) { return part->network != "infiniband"; });
  const std::vector<double> fastest = fastest_cables(nodes);
  std::map<SwitchModel, std::size_t> leaves, spines;
  for (std::size_t i = 0; i < fastest.size(); ++i) {
    const std::size_t group = nodes.levels.group_of[i];
    if (group == kUnusedSwitch) continue;
    const SwitchSketch& own = nodes.sketch.switches[i];
    const NetworkPart* const part = matching_switch(own, fastest[i], nodes.port, parts);
    const double split = std::max(1.0, std::floor(fastest[i] / nodes.port));
    const SwitchModel model =
        part != nullptr ? SwitchModel{part->name, ports_at(*part, BytesPerSec(nodes.port))}
                        : SwitchModel{"", own.ports * static_cast<std::int64_t>(split)};
    ++(nodes.levels.groups[group].level == 0 ? leaves : spines)[model];
  }
  return {most_common(leaves), most_common(spines.empty() ? leaves : spines)};
}

}  // namespace

void write_switch_models(JsonWriter& json, const WiredNodes& nodes, const NetworkHardware& hardware,
                         const std::optional<JsonValue>& inherited) {
  constexpr std::int64_t kFewestPorts = 8;
  const auto [leaf, spine] = usual_models(nodes, hardware);
  if (leaf.ports < kFewestPorts) return;
  json.key("network_hardware");
  json.begin_object(JsonWriter::Layout::kOneLine);
  std::set<std::string> removed = {"switch", "switch_ports", "spine_switch", "port_bandwidth"};
  const auto write = [&](const std::string& key, const auto& value) {
    removed.erase(key);
    json.member(key, value);
  };
  // The topology format has a single "switch_ports" for all switches that are not in the catalog.
  // If it has to describe both the leaves and the spines, write the larger of their port counts.
  if (!leaf.part.empty() && (!spine.part.empty() || spine.ports <= leaf.ports))
    write("switch", leaf.part);
  else
    write("switch_ports", spine.part.empty() ? std::max(leaf.ports, spine.ports) : leaf.ports);
  if (!spine.part.empty() && spine.part != leaf.part) write("spine_switch", spine.part);
  if (nodes.port * static_cast<double>(nodes.planes) != nodes.nic)
    write("port_bandwidth", gigabits_text(nodes.port));
  for (const std::string& key : removed) {
    if (!inherited || !inherited->member(key)) continue;
    json.key(key);
    json.null();
  }
  json.end_object();
}

}  // namespace stepcast
