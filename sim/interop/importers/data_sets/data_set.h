// Reads the number of samples in a data set, and their lengths in tokens.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace stepcast {

struct DataSetOptions {
  std::string tokenizer = {};     ///< the user's tokenizer.json or its folder; it must be usable
  std::string model_folder = {};  ///< searched for tokenizer.json if `tokenizer` is empty
  bool trains_on_pairs = false;   ///< Both answers of a preference pair count, as under DPO.
  std::string system = {};        ///< the system prompt of conversations that have none
  /// The number of samples that are drawn from each file. With 0 or no entry, all of them are.
  std::vector<std::int64_t> drawn = {};
};

struct DataSet {
  std::int64_t samples = 0;
  /// The length of every sequence in tokens, or quantiles of the lengths that include the maximum.
  std::vector<std::int64_t> lengths = {};
  /// Whether the file lists only lengths, which may cover just a subset of the data.
  bool is_list_of_lengths = false;
  /// The mean number of images in a sample, rounded, and at least 1 if there is any. It is not
  /// known for lengths, token IDs, and data with only video or audio.
  std::optional<std::int64_t> images = {};
  std::string method = {};   ///< a sentence that says how the tokens were counted
  std::string warning = {};  ///< why the data does not suit the run; may be empty
};

/// Reads one file of lengths (lengths_file.h), or JSONL and JSON files of samples (sample_forms.h).
/// Without a usable tokenizer, the tokens are estimated from the bytes. Throws Error(kIo) if a file
/// cannot be read, Error(kInput) for a wrong one, and Error(kUnsupported) for Parquet and the like.
DataSet read_data_set(std::span<const std::string> files, const DataSetOptions& options);

}  // namespace stepcast
