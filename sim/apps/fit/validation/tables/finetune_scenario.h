// Converts a row of a table of fine-tuning runs into a scenario. The row is first converted like a
// row of step times (step_scenario.h), and its other columns are then applied as `--set` overrides.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/validation/tables/finetune_row.h"
#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/apps/fit/validation/tables/row_scenario.h"
#include "sim/base/messages/note.h"

namespace stepcast {

// Chooses a built-in topology and software stack for a measured fine-tuning run. Its table row
// names only a GPU model instead of a cluster, and may name a framework that stepcast does not
// know.

/// Finds a built-in topology for a given GPU model.
class GpuMachines {
 public:
  struct Choice {
    std::string topology;  ///< the topology's name; empty if the GPU is unknown
    std::string device;    ///< if not empty, the device to substitute for the topology's device
  };

  explicit GpuMachines(const Library& library);

  /// Returns a topology with at least `count` GPUs of the model `gpu`, which is a device name or a
  /// prefix such as "H100". Prefers topologies with at least min(`count`, 8) GPUs per node, and
  /// then DGX systems. If no topology matches, returns a PCIe server (a40-8) with its GPUs replaced
  /// by that device.
  Choice choose(const std::string& gpu, std::int64_t count) const;

 private:
  struct Machine {
    std::string name, device;
    std::int64_t gpus = 0, gpus_per_node = 0;
  };
  std::vector<Machine> machines_;
  std::vector<std::string> devices_;
};

/// Returns the scenario of the row, or the reason to skip it. A non-empty `stack_name` replaces the
/// row's framework.
RowOutcome to_scenario(const FinetuneRow& row, const GpuMachines& machines, RowLibrary& library,
                       const std::string& stack_name);

}  // namespace stepcast
