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
  /// The time comes from a traced training step, not from a microbenchmark.
  bool is_traced = false;
  bool is_disturbed = false;  ///< Most of its calls ran during a collective.
  double count = 1;           ///< calls per step
  Seconds time;               ///< the time of one call
  /// The kernels that a captured step would launch for this operator.
  std::vector<Kernel> kernels = {};
};

/// Returns the rows that state their results and ran on an NVIDIA GPU, without copies to and from
/// the host. Throws Error(kInput) with the line of a row that is invalid.
std::vector<OperatorRow> read_operator_rows(const CsvTable& table, const Library& library);

}  // namespace stepcast
