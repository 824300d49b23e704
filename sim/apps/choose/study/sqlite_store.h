// Stores the results of a study in an SQLite file with a single writer.
#pragma once

#include <memory>
#include <string>

#include "sim/apps/choose/study/sweep.h"

namespace stepcast {

/// Opens or creates the SQLite file that stores the results of a parameter sweep. This function and
/// the store's methods throw Error(kIo) with SQLite's message if, for example, the file is not a
/// result store, another process has locked it, or the disk is full.
std::unique_ptr<AnswerStore> open_store(const std::string& path);

/// Returns the path of the result file for one shard of a parameter sweep: "study.3-of-64.sqlite"
/// for "study.sqlite".
std::string store_of_shard(const std::string& path, const Shard& shard);
/// Returns the sorted paths of the result files that the shards of a parameter sweep have written.
/// `path` is the sweep's main result file.
std::vector<std::string> stores_of_shards(const std::string& path);

}  // namespace stepcast
