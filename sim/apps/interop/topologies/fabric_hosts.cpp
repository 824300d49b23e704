#include "sim/apps/interop/topologies/fabric_hosts.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "sim/apps/interop/topologies/disjoint_sets.h"
#include "sim/apps/interop/topologies/hostlist.h"
#include "sim/apps/interop/topologies/import_notes.h"
#include "sim/apps/interop/topologies/most_common.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// Removes the hosts without ports, and returns their names.
std::vector<std::string> remove_unlinked_hosts(FabricSketch& sketch) {
  std::vector<std::string> names;
  for (const HostSketch& host : sketch.hosts)
    if (host.ports.empty()) names.push_back(host.name);
  std::erase_if(sketch.hosts, [](const HostSketch& host) { return host.ports.empty(); });
  return names;
}

/// Returns the ports of `host`, reordered to match the ports of `complete`, a fully cabled host on
/// the same leaf switches. Where `host` lacks a port, the result has the port of `complete` with
/// speed 0.
std::vector<HostPort> aligned_ports(const HostSketch& host, const HostSketch& complete) {
  std::vector<HostPort> aligned = complete.ports, rest = host.ports;
  for (HostPort& port : aligned) port.speed = 0;
  // Assign each port of `host` to a port of `complete`: first where the leaf switch and adapter
  // name match, then where only the leaf switch matches, and finally to any port that is still
  // unassigned.
  for (int agreements = 2; agreements >= 0; --agreements)
    for (HostPort& position : aligned) {
      const auto port = std::ranges::find_if(rest, [&](const HostPort& own) {
        return (agreements < 1 || own.leaf == position.leaf) &&
               (agreements < 2 || own.name == position.name);
      });
      if (position.speed > 0 || port == rest.end()) continue;
      position = *port;
      rest.erase(port);
    }
  return aligned;
}

/// Returns the connected components of the network to keep. The main component has the most host
/// bandwidth, or the most host ports if the file has no speeds. Another component is kept if the
/// same hosts connect to it with over 75 % of that bandwidth. This keeps other rails and planes,
/// but drops a slower storage network.
std::set<std::size_t> main_parts(DisjointSets& parts, const FabricSketch& sketch) {
  std::vector<double> bandwidths(sketch.switches.size());
  for (const HostSketch& host : sketch.hosts)
    for (const HostPort& port : host.ports)
      bandwidths[parts.find_set(port.leaf)] += sketch.has_speeds ? port.speed : 1;
  const auto largest =
      static_cast<std::size_t>(std::ranges::max_element(bandwidths) - bandwidths.begin());
  std::map<std::size_t, double> shared = {{largest, 0}};
  for (const HostSketch& host : sketch.hosts)
    if (sketch.has_speeds && std::ranges::any_of(host.ports, [&](const HostPort& port) {
          return parts.find_set(port.leaf) == largest;
        }))
      for (const HostPort& port : host.ports) shared[parts.find_set(port.leaf)] += port.speed;
  std::set<std::size_t> kept = {largest};
  for (const auto& [part, bandwidth] : shared)
    if (bandwidth > 0.75 * bandwidths[largest]) kept.insert(part);
  return kept;
}

/// Detects a multi-plane network, in which each NIC has `each` consecutive ports on different leaf
/// switches. Groups the leaves that share a NIC. If every group has exactly `each` leaves, merges
/// each group into one switch and returns true. Otherwise merges nothing and returns false.
bool join_planes(std::size_t each, FabricSketch& sketch) {
  DisjointSets joined(sketch.switches.size());
  for (const HostSketch& host : sketch.hosts)
    for (std::size_t i = 0; i < host.ports.size(); ++i)
      joined.union_set(host.ports[i].leaf, host.ports[i - i % each].leaf);
  represent_by_smallest(joined);
  std::map<std::size_t, std::set<std::size_t>> leaves;
  for (const HostSketch& host : sketch.hosts)
    for (const HostPort& port : host.ports) leaves[joined.find_set(port.leaf)].insert(port.leaf);
  if (std::ranges::any_of(leaves, [&](const auto& set) { return set.second.size() != each; })) {
    if (std::ranges::any_of(leaves, [](const auto& set) { return set.second.size() > 1; }))
      sketch.warnings.push_back(warning_note(
          "nic_on_several_leaves",
          "the ports of some NICs are on different leaves, and count on the leaf of the first"));
    return false;
  }
  for (HostSketch& host : sketch.hosts)
    for (HostPort& port : host.ports) port.leaf = joined.find_set(port.leaf);
  for (CableSketch& cable : sketch.cables) {
    cable.a = joined.find_set(cable.a);
    cable.b = joined.find_set(cable.b);
  }
  return true;
}

}  // namespace

void warn_of_ports(FabricSketch& sketch) {
  const double usual = usual_port_speed(sketch);
  std::vector<std::string> missing, slow, fast;
  for (const HostSketch& host : sketch.hosts)
    for (const HostPort& port : host.ports) {
      if (port.speed == usual) continue;
      const std::string link = host.name + " to " + sketch.switches[port.leaf].name;
      const auto works_on_leaf = [&](const HostPort& other) {
        return other.leaf == port.leaf && other.speed > 0;
      };
      if (port.speed == 0)
        missing.push_back(std::ranges::any_of(host.ports, works_on_leaf) ? "one of " + host.name
                                                                         : link);
      else
        (port.speed < usual ? slow : fast)
            .push_back(link + " (" + slow_speed_text(port.speed, usual, sketch) + ")");
    }
  warn_of_names(sketch.warnings, "missing_host_links",
                "links that other hosts have are missing, and count as failed NICs: ", missing);
  warn_of_names(sketch.warnings, "slow_host_links", "links of hosts are slow: ", slow);
  warn_of_names(sketch.warnings, "fast_host_links",
                "links of hosts are faster than most, and get the usual speed: ", fast);
}

void keep_named_hosts(const std::string& names, FabricSketch& sketch) {
  std::set<std::string> exact;
  std::string patterns;
  try {
    for (std::string& name : expand_hostlist(names, kMaxFabricHosts))
      if (name.find('*') == std::string::npos)
        exact.insert(std::move(name));
      else
        patterns += name + " ";
  } catch (const Error& error) {
    throw Error(ErrorKind::kUsage, std::string("--hosts: ") + error.what());
  }
  std::vector<std::string> all;
  for (HostSketch& host : sketch.hosts) {
    all.push_back(host.name);
    const std::string without_domain = host.name.substr(0, host.name.find('.'));
    if (exact.erase(host.name) + exact.erase(without_domain) == 0 &&
        !is_listed(host.name, patterns) && !is_listed(without_domain, patterns))
      host.ports.clear();
  }
  if (remove_unlinked_hosts(sketch).size() == all.size())
    throw Error(ErrorKind::kUsage, "--hosts " + names + " matches no host of " + sketch.file +
                                       ", which has " + abridged_names(all));
  if (!exact.empty())
    sketch.warnings.push_back(
        warning_note("unlinked_hosts", "--hosts names hosts that have no link in the file: " +
                                           abridged_names({exact.begin(), exact.end()})));
}

void keep_connected_hosts(FabricSketch& sketch) {
  DisjointSets parts(sketch.switches.size());
  for (const CableSketch& cable : sketch.cables) parts.union_set(cable.a, cable.b);
  represent_by_smallest(parts);
  const std::set<std::size_t> kept = main_parts(parts, sketch);
  std::set<std::string> leaves;
  for (HostSketch& host : sketch.hosts)
    std::erase_if(host.ports, [&](const HostPort& port) {
      if (kept.contains(parts.find_set(port.leaf))) return false;
      leaves.insert(sketch.switches[port.leaf].name);
      return true;
    });
  if (leaves.empty()) return;
  const std::vector<std::string> lost = remove_unlinked_hosts(sketch);
  sketch.warnings.push_back(warning_note(
      "disconnected_switches",
      "no link joins " + abridged_names({leaves.begin(), leaves.end()}) +
          " to the largest part of the fabric, so those switches are left out" +
          (lost.empty() ? ""
                        : ", with " + counted(std::ssize(lost), "host") + ": " +
                              abridged_names(lost) + "; --hosts selects another part")));
}

void equalize_ports(std::size_t usual, FabricSketch& sketch) {
  std::map<std::size_t, const HostSketch*> complete_on;  // for each leaf, a host with all its ports
  for (const HostSketch& host : sketch.hosts)
    for (const HostPort& port : host.ports)
      if (host.ports.size() == usual) complete_on.emplace(port.leaf, &host);
  std::vector<std::string> with_more;
  for (HostSketch& host : sketch.hosts) {
    if (host.ports.size() == usual) continue;
    if (host.ports.size() > usual) with_more.push_back(host.name);
    auto neighbor = complete_on.end();
    for (const HostPort& port : host.ports)
      if (neighbor == complete_on.end()) neighbor = complete_on.find(port.leaf);
    const HostSketch alone{"", std::vector(usual, host.ports.front())};
    host.ports = aligned_ports(host, neighbor == complete_on.end() ? alone : *neighbor->second);
  }
  warn_of_names(sketch.warnings, "extra_host_links",
                "the links beyond the usual " + std::to_string(usual) + " are left out at ",
                with_more);
}

void name_short_leaves(FabricSketch& sketch) {
  std::map<std::size_t, std::size_t> hosts_on, leaves_with;
  // Hosts on the same leaves may number their adapters differently.
  for (const HostSketch& host : sketch.hosts)
    ++hosts_on[std::ranges::min(host.ports, {}, &HostPort::leaf).leaf];
  for (const auto& leaf : hosts_on) ++leaves_with[leaf.second];
  const std::size_t usual = most_common(leaves_with);
  std::vector<std::string> names;
  for (const auto& [leaf, hosts] : hosts_on)
    if (hosts < usual)
      names.push_back(sketch.switches[leaf].name + " has " + std::to_string(hosts));
  warn_of_names(sketch.warnings, "missing_hosts", "hosts or their links may be missing: ", names,
                " of the usual " + std::to_string(usual) + " hosts");
}

std::size_t divide_into_nics(std::size_t nics, FabricSketch& sketch) {
  const std::size_t each = std::max<std::size_t>(sketch.hosts.front().ports.size() / nics, 1);
  constexpr std::size_t kMaxPlanes = 16;  // the most planes that a topology file allows
  const bool has_planes =
      sketch.has_speeds && each > 1 && each <= kMaxPlanes && join_planes(each, sketch);
  for (HostSketch& host : sketch.hosts) {
    const std::vector<HostPort> ports = std::exchange(host.ports, {});
    for (std::size_t nic = 0; nic < nics; ++nic) {
      const std::size_t first = ports.size() < nics ? nic * ports.size() / nics : nic * each;
      host.ports.push_back(ports[first]);
      for (std::size_t i = 1; i < each; ++i) host.ports.back().speed += ports[first + i].speed;
    }
  }
  return has_planes ? each : 1;
}

void scale_unknown_speeds(double factor, FabricSketch& sketch) {
  for (std::vector<HostSketch>* hosts : {&sketch.hosts, &sketch.unnamed_adapters})
    for (HostSketch& host : *hosts)
      for (HostPort& port : host.ports)
        if (port.unknown_speed > 0) port.speed *= factor;
  for (CableSketch& cable : sketch.cables)
    if (cable.unknown_speed > 0) cable.speed *= factor;
}

std::string gigabits_text(double bytes_per_second) {
  return number_text(bytes_per_second * 8 / 1e9) + " Gb/s";
}

double usual_port_speed(const FabricSketch& sketch) {
  std::map<double, std::size_t> counts;
  for (const HostSketch& host : sketch.hosts)
    for (const HostPort& port : host.ports)
      if (port.speed > 0) ++counts[port.speed];
  return most_common(counts);
}

std::string slow_speed_text(double speed, double usual, const FabricSketch& sketch) {
  if (!sketch.has_speeds) return number_text(100 * speed / usual, 3) + " % of the usual speed";
  return number_text(speed * 8 / 1e9, 4) + " instead of " + number_text(usual * 8 / 1e9, 4) +
         " Gb/s";
}

}  // namespace stepcast
