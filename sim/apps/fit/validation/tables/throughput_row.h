// One row of a table of published throughputs: images, sentences or seconds of audio per second on
// a number of GPUs (README of tests/validation). Such tables name a benchmark, whose scripts supply
// the other settings (throughput_scenario.cpp).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/base/csv/csv.h"

namespace stepcast {

struct ThroughputRow {
  std::string id, kind, quality, framework, cluster, source;
  std::int64_t num_gpus = 0;
  std::string model;  ///< the model's name in the publication
  std::optional<std::int64_t> seq_len;
  /// `micro_batch_size` is per GPU, and `global_batch_size` is per step over all GPUs. Both count
  /// samples, or tokens if Benchmark::batch_in_tokens is set.
  std::optional<std::int64_t> micro_batch_size, global_batch_size;
  std::string precision;
  double samples_per_s = 0;
  std::string sample_unit;
};

/// The required columns of a table of throughputs.
inline constexpr std::string_view kThroughputColumns[] = {"id",     "framework", "cluster",
                                                          "n_gpus", "model",     "samples_per_s"};

/// Parses one record of a table of published throughputs. Throws Error(kInput) with line and column
/// on a cell that can't be read.
ThroughputRow read_throughput_row(const CsvTable& table, const CsvRecord& record);

/// Returns a key shared by the published training runs that differ only in their number of GPUs.
std::string scaling_group_of(const ThroughputRow& row);

}  // namespace stepcast
