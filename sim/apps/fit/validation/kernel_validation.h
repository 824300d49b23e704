// Tables of single kernels: what the device profile alone says, without a training stack. Times are
// those of short benchmarks, in microseconds; a GPU of the table is a shipped device or the row is
// skipped.
#pragma once

#include <vector>

#include "sim/apps/fit/validation/tables/kernel_rows.h"
#include "sim/apps/fit/validation/validation.h"
#include "sim/base/csv/csv.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

enum class KernelTable : std::uint8_t {
  kGemm,
  kExperts,
  kAttention,
  kMemoryOps,
  kConvolutions,
  kLinearAttention,
  kSparseAttention
};

/// Returns the kernels that a row of a table of `kind` has timed.
TimedKernels kernels_of(KernelTable kind, const CsvCells& cells);

/// One answer per record, in order.
std::vector<RowAnswer> answer_kernels(KernelTable kind, const CsvTable& table,
                                      const Library& library);

}  // namespace stepcast
