// Infers which InfiniBand adapters belong to the same host when their descriptions have no unique
// host name.
#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "sim/apps/interop/topologies/adapter_names.h"
#include "sim/apps/interop/topologies/host_selection.h"
#include "sim/apps/interop/topologies/hostlist.h"
#include "sim/apps/interop/topologies/import_notes.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

class AdapterGrouper {
 public:
  AdapterGrouper(const ExpectedHost& expected, FabricSketch& sketch)
      : expected_(expected), sketch_(sketch), named_(sketch.hosts.size()) {
    for (std::size_t i = 0; i < named_; ++i) {
      named_ports_ += sketch.hosts[i].ports.size();
      named_on_[sketch.hosts[i].ports.front().leaf].push_back(i);
    }
    for (const HostSketch& adapter : sketch.unnamed_adapters)
      for (const HostPort& port : adapter.ports) ports_[adapter.name].push_back(port);
  }

  void group() {
    const std::size_t all = count_ports();
    if (expected_.nics > 1)
      for (auto& [name, ports] : ports_) {
        if (2 * ports.size() <= expected_.nics) continue;
        group_like_named_hosts(expected_.nics, ports);
        // Repeat with incomplete named hosts as templates. If a leaf switch is down, every host
        // attached to it is missing a link.
        group_like_named_hosts(expected_.nics / 2 + 1, ports);
        group_by_adapter_names(name, ports);
      }
    const bool are_most_unnamed = 2 * count_ports() > all + named_ports_;
    if (are_most_unnamed && !has_gpu_hosts() && !group_on_one_switch()) return keep_as_hosts();
    if (sketch_.hosts.size() > named_)
      sketch_.warnings.push_back(warning_note(
          "adapters_grouped_into_hosts",
          counted(static_cast<std::int64_t>(all - count_ports()), "adapter") +
              " without a unique host name are assumed to be " +
              counted(static_cast<std::int64_t>(sketch_.hosts.size() - named_), "host") + ", " +
              abridged_names({rules_.begin(), rules_.end()}),
          {{"adapters", std::to_string(all - count_ports())}}));
    if (count_ports() > 0)
      sketch_.warnings.push_back(
          warning_note("unnamed_adapters",
                       counted(static_cast<std::int64_t>(count_ports()), "adapter") +
                           " without a unique host name left out",
                       {{"adapters", std::to_string(count_ports())}}));
  }

 private:
  std::size_t count_ports() const {
    std::size_t count = 0;
    for (const auto& kind : ports_) count += kind.second.size();
    return count;
  }

  /// Returns whether some host looks like a multi-NIC GPU host. Such a host has at least the
  /// expected number of NICs, or half as many if the user did not give --topology.
  bool has_gpu_hosts() const {
    const std::size_t least = expected_.is_stated ? expected_.nics : expected_.nics / 2;
    return least > 1 && std::ranges::any_of(sketch_.hosts, [&](const HostSketch& host) {
             return host.ports.size() >= least;
           });
  }

  /// Adds a host whose name is `name` plus a serial number, such as "localhost#1" or "gpu01#2".
  void add_host(const std::string& name, std::vector<HostPort> ports) {
    sketch_.hosts.push_back(
        {name + "#" + std::to_string(sketch_.hosts.size() - named_ + 1), std::move(ports)});
  }

  /// Divides `ports` among hosts that all have the same `name`, assuming that each host has one
  /// mlx5_0, one mlx5_1, and so on.
  void group_by_adapter_names(const std::string& name, std::vector<HostPort>& ports) {
    std::map<std::string, std::vector<HostPort>, decltype(&is_before_by_numbers)> by_name(
        is_before_by_numbers);
    for (const HostPort& port : ports) by_name[port.name].push_back(port);
    if (by_name.size() < 2 || 2 * by_name.size() < expected_.nics) return;
    ports.clear();
    for (std::size_t i = 0;; ++i) {
      std::vector<HostPort> host;
      for (const auto& same : by_name)
        if (i < same.second.size()) host.push_back(same.second[i]);
      if (host.empty()) break;
      if (host.size() > 1)
        add_host(name, std::move(host));
      else
        ports.push_back(host.front());
    }
    rules_.insert("each with one adapter of every name");
  }

  /// Returns the indices of the named hosts that can serve as templates for grouping `ports` into
  /// hosts. Their first port is on the same leaf switch as one of `ports`.
  std::set<std::size_t> examples_for(const std::vector<HostPort>& ports) const {
    std::set<std::size_t> leaves, examples;
    for (const HostPort& port : ports)
      if (const auto hosts = named_on_.find(port.leaf);
          hosts != named_on_.end() && leaves.insert(port.leaf).second)
        examples.insert(hosts->second.begin(), hosts->second.end());
    return examples;
  }

  /// Groups the unassigned `ports` into hosts, using each named host with at least `least` ports as
  /// a template. A new host has ports on the same leaves and with the same speeds as its template.
  /// Assigned ports are removed from `ports`.
  void group_like_named_hosts(std::size_t least, std::vector<HostPort>& ports) {
    using Place = std::pair<std::size_t, double>;
    std::map<Place, std::deque<HostPort>> free;
    for (const HostPort& port : ports) free[{port.leaf, port.speed}].push_back(port);
    for (const std::size_t i : examples_for(ports)) {
      const std::vector<HostPort> example = sketch_.hosts[i].ports;
      if (example.size() < least) continue;
      std::map<Place, std::size_t> needed;
      for (const HostPort& port : example) ++needed[{port.leaf, port.speed}];
      while (std::ranges::all_of(
          needed, [&](const auto& need) { return free[need.first].size() >= need.second; })) {
        for (const auto& [place, count] : needed) free[place].resize(free[place].size() - count);
        add_host(sketch_.hosts[i].name, example);
        rules_.insert("cabled like the named hosts on their leaves");
      }
    }
    ports.clear();
    for (const auto& place : free)
      ports.insert(ports.end(), place.second.begin(), place.second.end());
  }

  /// If the network has a single switch, groups the adapters arbitrarily into hosts with the
  /// expected number of NICs, since all groupings are then equivalent. Returns whether this yields
  /// GPU hosts.
  bool group_on_one_switch() {
    if (!expected_.is_stated || expected_.nics < 2 || sketch_.switches.size() > 1) return false;
    for (auto& [name, ports] : ports_) {
      const auto has_other_speed = [&](const HostPort& port) {
        return port.speed != expected_.speed;
      };
      const auto others =
          std::stable_partition(ports.begin(), ports.end(), has_other_speed) - ports.begin();
      const auto nics = static_cast<std::ptrdiff_t>(expected_.nics);
      for (; std::ssize(ports) - others >= nics; ports.resize(ports.size() - expected_.nics)) {
        add_host(name, {ports.end() - nics, ports.end()});
        rules_.insert("like those of " + expected_.cluster);
      }
    }
    return has_gpu_hosts();
  }

  void keep_as_hosts() {
    const std::string count = counted(std::ssize(sketch_.unnamed_adapters), "adapter");
    if (expected_.is_stated && expected_.nics > 1)
      throw Error(
          ErrorKind::kInput,
          {{.file = sketch_.file,
            .message = "has " + count + " without a unique host name, such as \"" +
                       sketch_.unnamed_adapters.front().name +
                       "\", and nothing shows which of them are the " +
                       std::to_string(expected_.nics) + " NICs of a host of " + expected_.cluster +
                       "; start rdma-ndd on the hosts or give ibnetdiscover a "
                       "--node-name-map, or name a --topology whose node has one NIC"}});
    if (sketch_.hosts.size() + sketch_.unnamed_adapters.size() > kMaxFabricHosts)
      throw Error(ErrorKind::kInput,
                  {{.file = sketch_.file, .message = "has more than 65,536 hosts, the limit"}});
    for (const HostSketch& adapter : sketch_.unnamed_adapters)
      add_host(adapter.name, adapter.ports);
    sketch_.warnings.push_back(
        warning_note("adapters_as_hosts",
                     "each of " + count + " without a unique host name is assumed to be one host"));
  }

  const ExpectedHost& expected_;
  FabricSketch& sketch_;
  std::size_t named_;  ///< number of named hosts; they precede generated hosts in `sketch_.hosts`
  std::size_t named_ports_ = 0;
  /// The ports not yet assigned to a host, keyed by their generic host name, such as "localhost".
  std::map<std::string, std::vector<HostPort>> ports_;
  /// The indices of the named hosts, keyed by the leaf switch of their first port.
  std::map<std::size_t, std::vector<std::size_t>> named_on_;
  std::set<std::string> rules_;  ///< descriptions of the grouping rules used, for the warning
};

/// Handles adapters that look like separate hosts because of their names: merges "gpu01-1" to
/// "gpu01-8", for example, into one host "gpu01". Does so only if every apparent host has a single
/// port, and most of them end up in merged hosts with the expected number of NICs.
void join_numbered_adapters(const ExpectedHost& expected, FabricSketch& sketch) {
  std::map<std::string, std::vector<HostPort>> joined;
  for (const HostSketch& host : sketch.hosts) {
    if (host.ports.size() > 1) return;
    if (!host.ports.front().name.empty()) continue;
    const std::string name(without_last_counter(host.name));
    if (name.empty() || name == host_name_stem(name)) continue;
    joined[name].push_back(host.ports.front());
    joined[name].back().name = host.name.substr(name.size());
  }
  std::size_t fitting = 0;
  for (const auto& host : joined)
    if (host.second.size() == expected.nics) fitting += expected.nics;
  if (2 * fitting <= sketch.hosts.size()) return;
  std::erase_if(sketch.hosts, [&](const HostSketch& host) {
    return host.ports.front().name.empty() &&
           joined.contains(std::string(without_last_counter(host.name)));
  });
  const auto& [example, ports] = *joined.begin();
  sketch.warnings.push_back(warning_note("names_of_adapters",
                                         "names such as " + example + ports.front().name +
                                             " are assumed to be adapters of hosts such as " +
                                             example + ", since a host of " + expected.cluster +
                                             " has " + std::to_string(expected.nics) + " NICs",
                                         {{"nics", std::to_string(expected.nics)}}));
  for (auto& [name, own] : joined) sketch.hosts.push_back({name, std::move(own)});
  std::ranges::sort(sketch.hosts, is_before_by_numbers, &HostSketch::name);
}

}  // namespace

void group_adapters(const ExpectedHost& expected, FabricSketch& sketch) {
  if (expected.is_stated && expected.nics > 1) join_numbered_adapters(expected, sketch);
  AdapterGrouper(expected, sketch).group();
  sketch.unnamed_adapters.clear();
  std::ranges::sort(sketch.hosts, is_before_by_numbers, &HostSketch::name);
}

}  // namespace stepcast
