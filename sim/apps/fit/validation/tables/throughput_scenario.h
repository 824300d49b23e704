// Converts a published throughput measurement into a purely data-parallel scenario. Settings that
// the row omits are taken from its benchmark, and are recorded as assumptions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/apps/fit/validation/tables/row_scenario.h"
#include "sim/base/csv/csv.h"

namespace stepcast {

// One row of a table of published throughputs: images, sentences or seconds of audio per second on
// a number of GPUs (README of tests/validation). Such tables name a benchmark, whose scripts supply
// the other settings (throughput_scenario.cpp).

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

/// Converts a published throughput into a data-parallel scenario, or returns the reason to skip it.
/// A non-empty `stack_name` replaces the benchmark's training software. The scenario's measured
/// step time is computed as its global batch divided by the row's throughput.
RowOutcome to_scenario(const ThroughputRow& row, RowLibrary& library,
                       const std::string& stack_name = "");

// Estimates the data loader's throughput for benchmarks that read JPEG images. Loader workers on
// the host's CPU cores decode, crop and flip the images ahead of the training step.

/// Returns the images per second that one node decodes for `gpus` of its GPUs, or 0 if the number
/// of CPU cores of that cluster's nodes is not known.
double decoded_images_per_s(const std::string& cluster, std::int64_t gpus);

}  // namespace stepcast
