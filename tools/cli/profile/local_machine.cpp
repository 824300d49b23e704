#include "tools/cli/profile/local_machine.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "kernels/gpu_profiler/gpu_matching.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/scenario/spellings.h"
#include "tools/cli/profile/profile_targets.h"

namespace stepcast::cli {
namespace {

/// The topology to assume for a PCIe card that appears in no built-in topology.
constexpr const char* kPcieServer = "l40s-8";

/// Returns the overrides that replace the device of `topology` with `gpu`. They also remove the
/// topology's device profile and GPU-hour price, which apply only to the original device.
Changes device_changes(const LocalGpu& gpu, const Topology& topology) {
  Changes changes = {"topology.device=" + gpu.argument, "topology.device_profile=null"};
  if (topology.price_per_gpu_hour.value() > 0)
    changes.emplace_back("topology.price_per_gpu_hour=null");
  return changes;
}

/// The network to assume between PCIe servers if a job needs more than one. The NIC is slow enough
/// that any GPU's PCIe slot can saturate it.
constexpr const char* kAssumedNic = "topology.node.nic_bandwidth=100Gb/s";
constexpr const char* kAssumedNetwork[] = {"topology.node.nics=1", kAssumedNic,
                                           "topology.fabric.kind=single_switch"};

/// Describes the kind of server in which a GPU is likely to be installed.
struct Hosts {
  /// A built-in device whose topologies also suit this GPU, or "" if there is none.
  std::string device{};
  std::string usual{};  ///< the name of the default topology for `device`
  bool is_card = true;  ///< whether the GPU is connected only by PCIe, without NVLink
};

/// Returns the likely kind of server for the GPU that the driver calls `name`. Uses the default
/// topology of `device` or, if there is none, that of a built-in device with the same chip and form
/// factor. An unknown GPU is treated as a PCIe card unless `name` contains "SXM" or "HBM", which
/// indicate an NVLink module.
Hosts hosts_of(const std::string& name, const std::string& device, const Library& library) {
  const auto has = [&](const char* word) { return name.find(word) != std::string::npos; };
  std::vector<std::string> devices = {device};
  // A MIG instance cannot use NVLink, so do not give it the topology of the unpartitioned GPU.
  const bool is_partition = has(" MIG ");
  for (const Device& other : shipped_devices(library))
    if (!is_partition &&
        may_be({.name = name, .bus_id = "", .num_sms = static_cast<int>(other.num_sms)}, other))
      devices.push_back(other.name);
  for (const std::string& one : devices)
    if (const std::string usual = one.empty() ? "" : usual_topology_of(one, library);
        !usual.empty())
      return {.device = one,
              .usual = usual,
              .is_card = load_topology(usual, library).node.intra == IntraNode::kPcie};
  return {.is_card = is_partition || !(has("SXM") || has("HBM"))};
}

/// Returns candidate topologies for running the job on `gpu`, each as a list of scenario overrides,
/// most likely first. The last candidate is based on the scenario's own topology.
std::vector<Changes> likely_machines(const Scenario& scenario, const LocalGpu& gpu,
                                     const Hosts& hosts, const Library& library) {
  Changes own = device_changes(gpu, scenario.topology);
  if (scenario.topology.ranks_per_gpu > 1) return {own};
  const auto with_gpu = [&](const std::string& name) {
    const Topology topology = load_topology(name, library);
    Changes changes;
    if (topology.device.name != gpu.device.name)
      changes = device_changes(gpu, topology);
    else if (gpu.argument != gpu.device.name)
      changes = {"topology.device=" + gpu.argument};
    changes.insert(changes.begin(), "topology=" + name);
    return changes;
  };
  std::vector<Changes> machines;
  std::string server = kPcieServer;
  if (!hosts.device.empty()) {
    const std::string sized = machine_for(hosts.device, scenario.num_gpus, library);
    const std::string& first = sized == hosts.device ? hosts.usual : sized;
    machines = {with_gpu(first), with_gpu(hosts.usual)};
    if (load_topology(first, library).node.gpus > 1) server = first;
  }
  if (hosts.is_card) machines.push_back(with_gpu(kPcieServer));
  if (hosts.is_card && scenario.num_gpus > 1 && scenario.topology.node.intra != IntraNode::kPcie) {
    const Node node = load_topology(server, library).node;
    Changes cluster = with_gpu(server);
    cluster.push_back("topology.num_nodes=" +
                      std::to_string((scenario.num_gpus + node.gpus - 1) / node.gpus));
    if (node.nics == 0)
      cluster.insert(cluster.end(), std::begin(kAssumedNetwork), std::end(kAssumedNetwork));
    // `cluster` has no data centers, so it is not a candidate if the scenario's topology has them.
    if (scenario.topology.data_centers.empty()) machines.push_back(std::move(cluster));
    own.insert(own.end(), {"topology.node.intra=pcie", "topology.node.mesh=null",
                           "topology.node.gpus_per_pcie_switch=1",
                           "topology.node.intra_bandwidth=" + to_text(node.intra_bandwidth)});
    const BytesPerSec slot = gpu.device.capabilities().pcie_bandwidth;
    if (slot.value() > 0 && scenario.topology.node.nic_bandwidth > slot)
      own.emplace_back(kAssumedNic);
  }
  machines.push_back(std::move(own));
  return machines;
}

/// Formats the NVLink bandwidth between two directly connected GPUs. If GPU pairs differ in their
/// number of links, reports "up to" the highest bandwidth.
std::string mesh_bandwidth(const Node& node) {
  const auto [least, most] = std::ranges::minmax(node.mesh, {}, &MeshLink::count);
  return (least.count < most.count ? "up to " : "") +
         to_text(node.intra_bandwidth * static_cast<double>(most.count)) + " between two GPUs";
}

}  // namespace

MovedScenario move_to_gpu(const Scenario& scenario, const LocalGpu& gpu, const Library& library,
                          const std::function<Scenario(const Changes&)>& load) {
  const auto has_only_gpu = [&](const Scenario& one) {
    return one.topology.device.name == gpu.device.name && one.further_devices.empty();
  };
  if (has_only_gpu(scenario)) return {.scenario = scenario};
  std::string reason = "the scenario is for " + scenario.topology.device.name;
  for (const DeviceKind& further : scenario.further_devices)
    reason += " and " + further.device.name;
  reason += ", but this machine has " + gpu.name;
  std::vector<Changes> machines =
      likely_machines(scenario, gpu, hosts_of(gpu.name, gpu.device.name, library), library);
  std::vector<Problem> problems = {{.file = scenario.file, .message = reason}};
  for (Changes& changes : machines) {
    changes.emplace_back("device_profile=null");
    try {
      Scenario moved = load(changes);
      if (!has_only_gpu(moved)) continue;
      std::string assumption = reason + "; it is moved to topology " + moved.topology.name +
                               " with device " + gpu.device.name;
      return {
          .scenario = std::move(moved), .changes = changes, .assumption = std::move(assumption)};
    } catch (const Error& error) {
      // This candidate topology may have too few GPUs, so try the next one if there is one.
      if (&changes != &machines.back()) continue;
      problems.insert(problems.end(), error.problems().begin(), error.problems().end());
      throw Error(error.kind(), std::move(problems));
    }
  }
  throw Error(ErrorKind::kUnsupported, std::move(problems));
}

Scenario with_links_of(const Scenario& scenario, const std::string& gpu, const Library& library,
                       const std::function<Scenario(const Changes&)>& load) {
  if (scenario.num_gpus == 1) return scenario;
  const Device& device = scenario.topology.device;
  const LocalGpu stand_in{.name = gpu, .device = device, .argument = device.name};
  const std::vector<Changes> machines =
      likely_machines(scenario, stand_in, hosts_of(gpu, "", library), library);
  for (const Changes& changes : machines) {
    try {
      return load(changes);
    } catch (const Error&) {  // Skip this topology: too few GPUs, or the device is not built in.
    }
  }
  return scenario;
}

std::string assumed_links(const Scenario& scenario) {
  if (scenario.num_gpus == 1) return "";
  const Topology& topology = scenario.topology;
  const Node& node = topology.node;
  const char* const kind = topology.ranks_per_gpu > 1       ? "host memory"
                           : node.intra == IntraNode::kPcie ? "PCIe"
                                                            : "NVLink";
  const bool is_mesh = node.intra == IntraNode::kMesh && !node.mesh.empty();
  return "the links are assumed to be those of topology " + topology.name + ": " + kind + " at " +
         (is_mesh ? mesh_bandwidth(node) : to_text(node.intra_bandwidth)) +
         (scenario.num_gpus > node.gpus ? " within a node, and " + counted(node.nics, "NIC") +
                                              " of " + to_text(node.nic_bandwidth) + " per node"
                                        : "");
}

}  // namespace stepcast::cli
