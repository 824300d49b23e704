// Benchmark settings that published throughput tables omit: the model file, the sample length, the
// optimizer, and where images are decoded. Each value comes from the benchmark's scripts or data,
// and is not tuned to the predictions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/validation/tables/throughput_row.h"

namespace stepcast {

struct Benchmark {
  std::string model;  ///< name of the shipped model file
  std::string stack;  ///< name of the built-in software stack
  std::string optimizer;
  std::int64_t seq_len = 1;  ///< tokens per sequence; 1 if samples are images or audio
  /// Maximum and mean sequence length, padded to a multiple of 64, in a later training phase with
  /// longer sequences; 0 if the benchmark has none.
  std::int64_t longest = 0, mean_of_longest = 0;
  /// Fraction of the tokens for which logits are computed. BERT masks 15 % [Devlin et al. 2018],
  /// and these scripts compute no logits for the others; question answering computes none.
  double predicted_tokens = 1;
  /// Samples packed into one sequence, without padding.
  std::int64_t packed = 1;
  /// Whether the table gives the batch size in tokens instead of sequences. Each GPU then processes
  /// as many sequences as fit into micro_batch_size tokens.
  bool batch_in_tokens = false;
  /// Images per GPU and microbatch, if the table does not specify it.
  std::int64_t images = 0;
  /// Whether the host's CPU cores decode JPEG images.
  bool decoded_by_host = false;
};

/// Returns the benchmark settings for a row of a throughput table, or nothing if it is unknown.
std::optional<Benchmark> find_benchmark(const ThroughputRow& row);
/// For a row that find_benchmark() does not know, returns the unsupported feature that its model
/// needs, such as "recurrent layers". Returns an empty string if the model is not recognized.
std::string missing_for(const ThroughputRow& row);

}  // namespace stepcast
