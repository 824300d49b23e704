// Recognizes the format of a data set's file by its first bytes.
#pragma once

#include <cstdint>
#include <string>

#include "sim/base/input/byte_stream.h"

namespace stepcast {

enum class DataFormat : std::uint8_t {
  kRecords,       ///< JSONL of objects, or one JSON list of samples
  kLinesOfLists,  ///< JSONL in which each line is a list of messages or token IDs
  kTextTable,     ///< CSV with a column such as "text" or "instruction"
  kOther,         ///< any other text file, such as a list of sample lengths
};

/// Opens `file` as a stream of decompressed text, with no size limit. Throws the same errors as
/// InputFile.
ByteStream text_of_data_file(const std::string& file);

/// Detects the format of `file`. Throws Error(kUnsupported) for Parquet and other binary formats,
/// and Error(kInput) for a file that holds no data. Read errors from InputFile are propagated.
DataFormat data_format_of(const std::string& file);

}  // namespace stepcast
