// Counts the records of JSONL files and JSON lists, and draws a sample of them.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <random>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/input/byte_stream.h"

namespace stepcast {

// Recognizes the format of a data set's file by its first bytes.

enum class DataFormat : std::uint8_t {
  kRecords,       ///< JSONL of objects, or one JSON list of samples
  kLinesOfLists,  ///< JSONL in which each line is a list of messages or token IDs
  kTextTable,     ///< CSV with a column such as "text" or "instruction"
  kOther,         ///< any other text file, such as a list of sample lengths
};

/// Detects the format of `file`. Throws Error(kUnsupported) for Parquet and other binary formats,
/// and Error(kInput) for a file that holds no data. Read errors from InputFile are propagated.
DataFormat data_format_of(const std::string& file);

// Takes a stratified sample of a dataset: its longest records, plus a uniform random sample of the
// other records.

struct JsonRecord {
  std::string text = {};  ///< JSON that has not been parsed
  std::size_t file = 0;   ///< an index into the list of files
  int line = 0;
  std::int64_t text_bytes = 0;  ///< estimated size of the record's training text
  double weight = 1;            ///< number of records of the data set that this one represents
};

class RecordSampler {
 public:
  void add(const JsonRecord& record);
  /// Returns the sampled records in the order in which they were added. A small dataset is returned
  /// in full. For a larger dataset, the sample is reproducible and includes the longest records.
  std::vector<JsonRecord> take() &&;

 private:
  using Numbered = std::pair<std::int64_t, JsonRecord>;

  /// One stratum of the sample. It keeps up to `most` records, preferring the smallest sort keys.
  /// If their total size exceeds a byte limit, it keeps fewer records, but at least `least`.
  struct Stratum {
    std::size_t least = 0, most = 0;
    std::uint64_t limit = std::numeric_limits<std::uint64_t>::max();
    std::size_t bytes = 0;
    std::multimap<std::uint64_t, Numbered> kept = {};

    void add(std::uint64_t key, std::int64_t number, const JsonRecord& record);
  };

  std::mt19937_64 keys_{0};  // NOLINT(cert-msc32-c,cert-msc51-cpp): The sample must repeat.
  /// A uniform random sample. If the standard deviation of the lengths is half their mean, 5,000
  /// records estimate the mean with a standard error of about 0.7 %.
  Stratum random_{.least = 16, .most = 5000};
  /// The longest records. They are always sampled, because the longest sequence determines peak
  /// memory, and a few long sequences can hold most of the tokens.
  Stratum longest_{.least = 1, .most = 32};
  std::int64_t total_ = 0;
};

struct RecordSample {
  std::vector<std::int64_t> totals = {};  ///< the number of records in each file
  /// The sampled records, without the contents of base64 data URLs.
  std::vector<JsonRecord> records = {};
};

/// Counts the JSON records in `files` and returns a sample of them. Memory use is bounded
/// regardless of the file sizes. Throws the errors of data_format_of(), and Error(kInput) if a file
/// has stray text between records, is truncated or has no records. Unless `first` is 0, each file
/// ends after that many records.
RecordSample sample_json_records(std::span<const std::string> files, std::int64_t first);

}  // namespace stepcast
