// Reads tables of measured RL steps and of decoding benchmarks
// (tools/manual/measurement-tables.md), and simulates their rows.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/rl/rl/rl_work.h"
#include "sim/base/csv/csv.h"

namespace stepcast {

/// One measured time in a table row, together with a function that predicts it.
struct RlTiming {
  std::string quantity;  ///< what was timed, such as "step", "generation" or "decoding"
  double measured_s = 0;
  /// Returns the predicted time for a given set of fitted cost constants. It reuses stored
  /// simulation results instead of simulating again.
  std::function<Seconds(const RlCosts&)> simulated;
};

struct SimulatedRl {
  /// The scenario built from a table row. Its measured step time is the row's step time minus the
  /// time spent computing rewards.
  RlScenario scenario;
  RlWork work;
};

struct RlRow {
  std::string id;
  std::string source;        ///< the data source, which is `id` up to its last "-"
  std::string skipped = {};  ///< why the row was skipped, or empty if it was simulated
  /// If the row was skipped because of an error in a file, the name of that file; otherwise empty.
  std::string faulty_file = {};
  std::string model = {}, gpu = {};
  bool was_oom = false;
  std::shared_ptr<const SimulatedRl> step = {};  ///< null for a decoding benchmark
  std::vector<RlTiming> timings = {};
};

bool is_rl_table(const CsvTable& table);
bool is_decode_table(const CsvTable& table);

/// Simulates each row of `table`. If a row is invalid, the reason is stored in RlRow::skipped.
/// After each row, calls `progress(finished rows, total rows)`.
std::vector<RlRow> simulate_rows(const CsvTable& table, const Library& library,
                                 const std::function<void(std::size_t, std::size_t)>& progress);

}  // namespace stepcast
