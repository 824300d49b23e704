// Benchmark settings that published throughput tables omit: the model file, the sample length, the
// optimizer, and where images are decoded. Each value comes from the benchmark's scripts or data,
// and is not tuned to the predictions.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "sim/validation/tables/throughput_row.h"

namespace stepcast {

struct Benchmark {
  std::string_view framework = {};  ///< as tables call it; empty: any
  std::string_view published = {};  ///< the model's name there
  std::string_view model = {};      ///< a shipped file
  std::string_view stack = {};      ///< a shipped one
  std::string_view optimizer = "sgd";
  std::int64_t seq_len = 1;  ///< tokens per sequence; 1 if samples are images or audio
  /// For a later phase with longer sequences: their maximum and mean length, padded to a multiple
  /// of 64. 0 if there is no such phase.
  std::int64_t longest = 0, mean_of_longest = 0;
  /// Fraction of the tokens for which logits are computed. BERT masks 15 % [Devlin et al. 2018],
  /// and these scripts compute no logits for the others; question answering computes none.
  double predicted_tokens = 1;
  /// Samples packed into one sequence, without padding.
  std::int64_t packed = 1;
  /// Whether the batch is counted in tokens; each GPU takes as many as fit into micro_batch_size.
  bool batch_in_tokens = false;
  /// Images per GPU and microbatch, if the table does not specify it.
  std::int64_t images = 0;
  /// Whether the host's CPU cores decode JPEG images.
  bool decoded_by_host = false;
};

std::span<const Benchmark> benchmarks();
/// Returns the row's benchmark, or null if it is unknown.
const Benchmark* find_benchmark(const ThroughputRow& row);
/// Returns the unsupported layers that an unknown benchmark needs, such as "recurrent layers", or
/// an empty string if these are unknown too.
std::string_view missing_for(const ThroughputRow& row);

}  // namespace stepcast
