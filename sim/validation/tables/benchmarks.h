// What a published throughput leaves to the scripts of its benchmark: which model file the name
// stands for, how long a sample is, which optimizer runs, and who decodes images. Each fact is that
// of the benchmark's scripts or of its data, whatever a prediction would like.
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
  std::int64_t seq_len = 1;  ///< tokens of a sequence; 1: samples are images or sound
  /// Where the benchmark goes on with longer sequences: their most tokens, and how many they have
  /// in the mean, filled up to a multiple of 64. 0: it does not.
  std::int64_t longest = 0, mean_of_longest = 0;
  /// Of the tokens, those whose words the model tells. BERT hides 15 % of them [Devlin et al.
  /// 2018], and these scripts make no logits of the others; questions are answered without any.
  double predicted_tokens = 1;
  /// Samples that lie in one sequence, without padding.
  std::int64_t packed = 1;
  /// Its batch is counted in tokens, of which each GPU takes as many as fit into micro_batch_size.
  bool batch_in_tokens = false;
  /// Images that a GPU takes at once where the table does not say it.
  std::int64_t images = 0;
  /// Images come as JPEG, and the cores of the host decode them.
  bool decoded_by_host = false;
};

std::span<const Benchmark> benchmarks();
/// Null: the table names a benchmark that is not known here.
const Benchmark* find_benchmark(const ThroughputRow& row);
/// What models have no part for, of a benchmark that is not known: "recurrent layers". Empty where
/// that is not known either.
std::string_view missing_for(const ThroughputRow& row);

}  // namespace stepcast
