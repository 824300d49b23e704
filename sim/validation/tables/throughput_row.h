// One line of a table of throughputs: how many images, sentences or seconds of sound a model takes
// in on so many GPUs, as it was published (README of tests/validation). Such tables name a
// benchmark, whose scripts say the rest (benchmarks.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/base/csv/csv.h"

namespace stepcast {

struct ThroughputRow {
  std::string id, kind, quality, framework, cluster, source, notes;
  std::int64_t num_gpus = 0;
  std::string model;  ///< as the source calls it
  std::optional<std::int64_t> seq_len;
  /// Of one GPU, and of a step over all of them; in samples, or in tokens where those are counted.
  std::optional<std::int64_t> micro_batch_size, global_batch_size;
  std::string precision;
  std::optional<double> step_time_s;
  double samples_per_s = 0;
  std::string sample_unit;
};

/// Without these, a table is none of throughputs.
inline constexpr std::string_view kThroughputColumns[] = {"id",     "framework", "cluster",
                                                          "n_gpus", "model",     "samples_per_s"};

/// Throws Error(kInput) with line and column on a cell that can't be read.
ThroughputRow read_throughput_row(const CsvTable& table, const CsvRecord& record);

/// What runs share that differ in their number of GPUs alone.
std::string scaling_group_of(const ThroughputRow& row);

}  // namespace stepcast
