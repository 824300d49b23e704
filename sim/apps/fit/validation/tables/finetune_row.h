// One row of a table of fine-tuning runs, as it was published. tools/manual/measurement-tables.md
// lists the columns; an empty cell means that the source does not say.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/fit/validation/tables/step_row.h"

namespace stepcast {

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

}  // namespace stepcast
