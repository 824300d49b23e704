// Converts a row of a table of fine-tuning runs into a scenario. The row is first converted like a
// row of step times (step_scenario.h), and its other columns are then applied as `--set` overrides.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/apps/fit/validation/tables/row_scenario.h"
#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/base/messages/note.h"

namespace stepcast {

// One row of a table of fine-tuning runs, as it was published. tools/manual/measurement-tables.md
// lists the columns; an empty cell means that the source does not say.

struct FinetuneRow {
  StepRow step;  ///< the columns shared with tables of step times
  std::string method, kernels, gpu;

  std::optional<std::int64_t> lora_rank;
  std::optional<double> lora_dropout;
  std::vector<std::string> lora_targets, also_trained;
  std::string base_quantization;

  std::optional<double> length_mean, length_sd;
  std::string batching;
  std::optional<std::int64_t> accumulation;
  std::string offload, loss, optimizer, optimizer_state;
  /// Whether the row's notes say that frozen weights are cast to fp32.
  bool upcasts_frozen = false;

  bool has_adapters() const { return method != "full" && method != "dpo"; }
};

/// The required columns of a table of fine-tuning runs.
inline constexpr std::string_view kFinetuneColumns[] = {
    "id", "method", "framework", "gpu", "n_gpus", "model", "micro_batch_size", "step_time_s"};

/// Parses one record of a table of fine-tuning runs. Throws Error(kInput) with line and column on a
/// cell that can't be read.
FinetuneRow read_finetune_row(const CsvTable& table, const CsvRecord& record);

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
