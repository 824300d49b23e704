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
  /// Returns the predicted time under the given costs, from stored simulation results.
  std::function<Seconds(const RlCosts&)> simulated;
};

struct SimulatedRl {
  RlScenario scenario;  ///< Its measured step time excludes the reward time.
  RlWork work;
};

struct RlRow {
  std::string id;
  std::string source;            ///< the id up to its last "-"
  std::string skipped = {};      ///< why the row is not predicted
  std::string faulty_file = {};  ///< see RowAnswer::faulty_file
  std::string model = {}, gpu = {};
  bool was_oom = false;
  std::shared_ptr<const SimulatedRl> step = {};  ///< null for a decoding benchmark
  std::vector<RlTiming> timings = {};
};

bool is_rl_table(const CsvTable& table);
bool is_decode_table(const CsvTable& table);

/// Simulates each row of `table`. A row that cannot be read gets a reason in RlRow::skipped.
/// `progress` is called with the numbers of finished and of all rows.
std::vector<RlRow> simulate_rows(const CsvTable& table, const Library& library,
                                 const std::function<void(std::size_t, std::size_t)>& progress);

}  // namespace stepcast
