// Reads the sample lengths of a dataset, in tokens, from a text, JSON or CSV file.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace stepcast {

/// Returns the sample lengths in the file at `path`. The file may hold one number per line, all
/// numbers on one line, a JSON list, or a CSV table with a header. A table with several columns
/// needs a column with a name such as "length" or "num_tokens". Throws Error: kIo if the file
/// cannot be read, and kInput with the line number of the first invalid entry.
std::vector<std::int64_t> read_lengths_file(const std::string& path);

}  // namespace stepcast
