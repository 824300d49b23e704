// Reads a table of the measured times of PyTorch operators (tools/manual/measurement-tables.md).
#pragma once

#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/compute/kernels.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct OperatorRow {
  std::string source, run, family;
  Device device;
  /// Whether `time` comes from a traced training step instead of a microbenchmark.
  bool is_traced = false;
  bool is_disturbed = false;  ///< whether most calls of the operator overlapped with a collective
  double count = 1;           ///< calls per step
  Seconds time;               ///< the time of one call
  /// The kernels that a captured step would launch for this operator.
  std::vector<Kernel> kernels = {};
};

/// Reads a table of measured operator times. Skips host-device copies, rows with an empty `outputs`
/// column, and rows that were not measured on an NVIDIA GPU. Throws Error(kInput) with the line
/// number if a row is invalid.
std::vector<OperatorRow> read_operator_rows(const CsvTable& table, const Library& library);

}  // namespace stepcast
