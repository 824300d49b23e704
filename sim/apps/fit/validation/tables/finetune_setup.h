// Chooses a built-in topology and software stack for a measured fine-tuning run. Its table row
// names only a GPU model instead of a cluster, and may name a framework that stepcast does not
// know.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/validation/tables/finetune_row.h"
#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/base/messages/note.h"

namespace stepcast {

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

/// Returns the name of the software stack for the row's framework and kernels. If no stack matches
/// both, falls back to Megatron-Core or Transformers, and records this in `assumptions`.
std::string finetune_stack(const FinetuneRow& row, RowLibrary& library,
                           std::vector<Note>& assumptions);

}  // namespace stepcast
