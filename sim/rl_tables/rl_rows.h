// Reads tables of measured RL steps and of decoding benchmarks
// (tools/manual/measurement-tables.md), and simulates their rows.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/rl/rl_work.h"

namespace stepcast {

/// One measured time of a row.
struct RlTiming {
  std::string quantity;  ///< "step", "generation", "decoding", ...
  double measured_s = 0;
  /// Returns the simulated time. It repeats no simulation.
  std::function<Seconds(const RlCosts&)> simulated;
};

struct SimulatedRl {
  RlScenario scenario;  ///< Its measured step is without rewards.
  RlWork work;
};

struct RlRow {
  std::string id;
  std::string source;            ///< the id without its last part
  std::string skipped = {};      ///< why the row is not predicted
  std::string faulty_file = {};  ///< see RowAnswer::faulty_file
  std::string model = {}, gpu = {};
  bool was_oom = false;
  std::shared_ptr<const SimulatedRl> step = {};  ///< null for a decoding benchmark
  std::vector<RlTiming> timings = {};
};

bool is_rl_table(const CsvTable& table);
bool is_decode_table(const CsvTable& table);

/// Calls `progress` with the rows done and their number. A row that cannot be read is skipped.
std::vector<RlRow> simulate_rows(const CsvTable& table, const Library& library,
                                 const std::function<void(std::size_t, std::size_t)>& progress);

}  // namespace stepcast
