#include "tools/cli/profile/local_machine.h"

#include <vector>

#include "sim/base/quantity_text.h"
#include "sim/scenario/spellings.h"

namespace stepcast::cli {
namespace {

/// The links of a card that has no shipped server are assumed to be this server's.
constexpr const char* kPcieServer = "l40s-8";

/// Returns the overrides that put `gpu` into a topology, whose profile and rent then do not apply.
Changes device_changes(const LocalGpu& gpu, const Topology& topology) {
  Changes changes = {"topology.device=" + gpu.argument, "topology.device_profile=null"};
  if (topology.price_per_gpu_hour.value() > 0)
    changes.emplace_back("topology.price_per_gpu_hour=null");
  return changes;
}

/// Returns the overrides for each shipped machine that may hold the job, the most likely one first.
std::vector<Changes> likely_machines(const Scenario& scenario, const LocalGpu& gpu,
                                     const Library& library) {
  if (scenario.topology.ranks_per_gpu > 1) return {};
  std::vector<Changes> machines;
  bool is_card = gpu.name.find("SXM") == std::string::npos;
  if (const std::string usual = usual_topology_of(gpu.device.name, library); !usual.empty()) {
    is_card = load_topology(usual, library).node.intra == IntraNode::kPcie;
    for (const std::string& name :
         {machine_for(gpu.device.name, scenario.num_gpus, library), usual}) {
      if (name == gpu.device.name) continue;
      machines.push_back({"topology=" + name});
      if (gpu.argument != gpu.device.name)
        machines.back().push_back("topology.device=" + gpu.argument);
    }
  }
  if (is_card) {
    Changes& server =
        machines.emplace_back(device_changes(gpu, load_topology(kPcieServer, library)));
    server.insert(server.begin(), std::string("topology=") + kPcieServer);
  }
  return machines;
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
  std::vector<Changes> machines = likely_machines(scenario, gpu, library);
  machines.push_back(device_changes(gpu, scenario.topology));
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
      if (&changes != &machines.back()) continue;  // The machine may have too few GPUs.
      problems.insert(problems.end(), error.problems().begin(), error.problems().end());
      throw Error(error.kind(), std::move(problems));
    }
  }
  throw Error(ErrorKind::kUnsupported, std::move(problems));
}

std::string assumed_links(const Scenario& scenario) {
  if (scenario.num_gpus == 1) return "";
  const Topology& topology = scenario.topology;
  const Node& node = topology.node;
  const char* const kind = topology.ranks_per_gpu > 1       ? "host memory"
                           : node.intra == IntraNode::kPcie ? "PCIe"
                                                            : "NVLink";
  return "the links are assumed to be those of topology " + topology.name + ": " + kind + " at " +
         to_text(node.intra_bandwidth) +
         (scenario.num_gpus > node.gpus ? " within a node, and its network" : "");
}

}  // namespace stepcast::cli
