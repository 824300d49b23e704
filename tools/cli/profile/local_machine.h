// Adapts a scenario to the GPUs of this machine, for `profile --for` and `live --compare`.
#pragma once

#include <functional>
#include <string>

#include "sim/scenario/draft/draft.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

struct LocalGpu {
  std::string name;  ///< the GPU's name as the driver reports it
  Device device;
  /// The value for --set topology.device: a built-in device name, a path or JSON text.
  std::string argument;
};

struct MovedScenario {
  Scenario scenario;
  /// The overrides that produce `scenario`; empty if the original already had this GPU.
  Changes changes = {};
  /// A message that names the GPU and the topology assumed for it; empty if the scenario is
  /// unchanged.
  std::string assumption = {};
};

/// Returns `scenario` with its GPUs replaced by `gpu`. The model, plan, stack and GPU count are
/// unchanged. Uses the first of these topologies that can hold the job: the GPU's default topology,
/// PCIe servers if the GPU is a PCIe card, and the scenario's own topology with the device
/// replaced. A PCIe card is never given NVLink.
///
/// `load` loads the scenario with the given overrides. Its errors are rethrown if the scenario
/// cannot run on this GPU in any of the topologies.
MovedScenario move_to_gpu(const Scenario& scenario, const LocalGpu& gpu, const Library& library,
                          const std::function<Scenario(const Changes&)>& load);

/// Like move_to_gpu(), but changes only the topology and keeps the scenario's device. Used for a
/// GPU for which stepcast has no device description. `gpu` is the name that the driver reports.
Scenario with_links_of(const Scenario& scenario, const std::string& gpu, const Library& library,
                       const std::function<Scenario(const Changes&)>& load);

/// Returns a sentence about the links that the topology assumes between the ranks, or "" if there
/// is only one rank.
std::string assumed_links(const Scenario& scenario);

}  // namespace stepcast::cli
