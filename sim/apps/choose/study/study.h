// A study is a sweep that is written in a file. Its rows are independent plan searches, so shards
// of them can run on several machines.
#pragma once

#include <string>

#include "sim/apps/choose/study/sweep.h"

namespace stepcast {

/// Returns whether `file`, a path or JSON text, is a study: an object with the key "vary".
bool is_study(const std::string& file);
/// Loads a study; tools/manual/choosing-a-plan.md has the fields. Throws Error listing every
/// problem.
JobSweep load_study(const std::string& file);

/// Parses a shard, written as "3/64". Throws Error(kUsage).
Shard parse_shard(const std::string& text);
/// Returns the shard that this process computes, based on the environment variables of a Slurm
/// array, srun or mpirun. If none are set, the shard is the whole study. Throws Error(kUsage) if
/// the variables show that there are several processes but not how many.
Shard shard_of_environment();

}  // namespace stepcast
