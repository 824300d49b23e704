// Moves a scenario to the GPUs of this machine, for `profile --for` and `live --compare`.
#pragma once

#include <functional>
#include <string>

#include "sim/question/defaults.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

struct LocalGpu {
  std::string name;  ///< as the driver reports it
  Device device;
  std::string argument;  ///< the device as a value of --set: a shipped name, a path or JSON text
};

struct MovedScenario {
  Scenario scenario;
  /// The overrides that produce `scenario`; empty if the original already had this GPU.
  Changes changes = {};
  std::string assumption = {};  ///< names the GPU and the topology that was taken for it, or is ""
};

/// Returns `scenario` on GPUs like `gpu`. It keeps its model, plan, stack and number of GPUs. The
/// topology becomes the usual one of that GPU if the job fits there, or else PCIe servers for a
/// card, or else it is the scenario's with another device. A card never gets NVLink. `load` reads
/// the scenario with overrides. Throws the errors of `load` if the scenario cannot run on such GPUs
/// at all.
MovedScenario move_to_gpu(const Scenario& scenario, const LocalGpu& gpu, const Library& library,
                          const std::function<Scenario(const Changes&)>& load);

/// Returns `scenario` in the topology that move_to_gpu() takes for the GPU that the driver calls
/// `gpu`, but with its own device. This is for a GPU without a device file.
Scenario with_links_of(const Scenario& scenario, const std::string& gpu, const Library& library,
                       const std::function<Scenario(const Changes&)>& load);

/// Returns a sentence about the links that the topology assumes between the ranks, or "" if there
/// is only one rank.
std::string assumed_links(const Scenario& scenario);

}  // namespace stepcast::cli
