// Counts the records of JSONL files and JSON lists, and draws a sample of them.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/interop/importers/data_sets/record_sampler.h"

namespace stepcast {

struct RecordSample {
  std::vector<std::int64_t> totals = {};  ///< the number of records in each file
  std::vector<JsonRecord> records = {};   ///< the sampled records, with embedded files removed
};

/// Reads files of any size in bounded memory. Throws as data_format_of() does, and Error(kInput)
/// for text between the records, a file that is cut off, or a file without a record.
RecordSample sample_json_records(std::span<const std::string> files);

}  // namespace stepcast
