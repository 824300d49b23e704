// Stores the results of a study in an SQLite file with a single writer.
#pragma once

#include <memory>
#include <string>

#include "sim/study/study.h"

namespace stepcast {

/// Opens or creates the file. This and every later use throw Error(kIo) with SQLite's message (not
/// a store, locked by another process, disk full). Throws Error(kUnsupported) in a build without
/// SQLite.
std::unique_ptr<AnswerStore> open_store(const std::string& path);

/// Returns the path of one shard's store: "study.3-of-64.sqlite" for "study.sqlite".
std::string store_of_shard(const std::string& path, const Shard& shard);
/// Returns the paths of the existing shard stores, in order.
std::vector<std::string> stores_of_shards(const std::string& path);

}  // namespace stepcast
