// Benchmark settings that published throughput tables omit: the model file, the sample length, the
// optimizer, and where images are decoded. Each value comes from the benchmark's scripts or data,
// and is not tuned to the predictions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/apps/fit/validation/tables/throughput_row.h"

namespace stepcast {

struct Benchmark {
  std::string model;  ///< name of the shipped model file
  std::string stack;  ///< name of the built-in software stack
  std::string optimizer;
  std::int64_t seq_len = 1;  ///< tokens per sequence; 1 if samples are images or audio
  /// Some benchmarks have a later training phase with longer sequences. These are that phase's
  /// maximum and mean sequence length, padded to a multiple of 64. Both are 0 if there is no such
  /// phase.
  std::int64_t longest = 0, mean_of_longest = 0;
  /// The fraction of the tokens for which vocabulary logits are computed. BERT masks 15 % of the
  /// tokens [Devlin et al. 2018], and the benchmark scripts compute logits only for those.
  /// Question-answering benchmarks compute none.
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
/// Explains why find_benchmark() has no benchmark for `row`: returns the unsupported feature that
/// the row's model needs, such as "recurrent layers". Returns "" if the model is not recognized.
std::string missing_for(const ThroughputRow& row);

}  // namespace stepcast
