// Implements `stepcast validate`, which compares predictions with the measurements in a CSV table
// or in a folder of scenarios. The kind of table is detected from its header.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/validation/published_run.h"
#include "sim/apps/fit/validation/validation.h"
#include "sim/base/csv/csv.h"
#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

enum class LedgerKind : std::uint8_t {
  kStepTimes,
  kFinetuning,
  kDataParallel,
  kCollectives,
  kDispatches,
  kExperts,
  kGemm,
  kAttention,
  kMemoryOps,
  kConvolutions,
  kMiscellaneous,
  kLinearAttention,
  kSparseAttention,
};
std::string_view name_of(LedgerKind kind);

/// Returns which kind of measurements a CSV table holds, judging by its header. Throws
/// Error(kInput) if no kind has this header, listing the columns that the nearest kind needs and
/// the known kinds.
LedgerKind recognise(const CsvTable& table);
/// Throws Error(kInput) unless the table is a table of step times.
void require_step_times(const CsvTable& table);

struct ValidateOptions {
  /// The labels by which the summary groups prediction errors. Labels that the input does not have
  /// are ignored. The available labels are:
  /// - Step times: the table's columns, and "grade" (the prediction's confidence).
  /// - Fine-tuning runs: the table's columns, "grade" and "memory".
  /// - Kernel times: "gpu", "dtype", "pass", "op", "impl" and "kernels".
  /// - Collectives: "system", "collective", "size", "quality" and "network".
  /// - Scenario folders: "family", "folder", "source", "stack", "cluster", "model", "precision",
  /// "n_gpus" and "grade".
  ///
  /// For kernel times, "kernels" groups the kernels that share one fitted model, such as a GPU's
  /// attention implementation, or its convolutions of one dtype and pass.
  std::vector<std::string> by = {"framework", "family",     "kind",  "gpu",    "kernels",
                                 "dtype",     "collective", "size",  "system", "quality",
                                 "grade",     "method",     "memory"};
  /// Training software (a stack's name or file) with which all rows of a table of step times are
  /// predicted. If empty, each row's framework selects it.
  std::string stack{};
  WorkerPoolOptions pool;
};

/// Predicts each run in `file`, a CSV table or a folder of scenarios, and compares the predictions
/// with the measurements. A row that cannot be predicted is reported as skipped, with the reason.
/// Throws Error if `file` cannot be read or a built-in file is invalid.
Validation validate(const std::string& file, const Library& library,
                    const ValidateOptions& options = {});

// Turns the rows of a table of training runs into scenarios, which predict_runs() then scores.

/// Returns a run for each row of a table of step times, throughputs or fine-tuning runs. If `stack`
/// is not empty, every row is predicted with that software stack instead of the stack of its
/// framework.
std::vector<PublishedRun> table_runs(LedgerKind kind, const CsvTable& table, const Library& library,
                                     const std::string& stack = "");

}  // namespace stepcast
