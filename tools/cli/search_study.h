// `stepcast search` for a study: a batch of many parallelism plan searches, distributed over worker
// processes and machines.
#pragma once

#include <string>

#include "sim/study/study.h"

namespace stepcast::cli {

struct StudyArguments {
  std::string store;  ///< file to which results are appended; empty: results are not stored
  std::string shard;  ///< share of the searches to run, such as "3/64"; empty: from Slurm or MPI
  bool merge = false;
  int workers = 0;
  bool any() const { return !store.empty() || !shard.empty() || merge || workers > 0; }
};

/// Runs the batch of parallelism plan searches that the study `file` describes, reports the
/// results, and returns the exit code. `options` defines the search space.
int search_study(const std::string& file, StudyOptions options, const StudyArguments& arguments,
                 bool json, const std::string& csv);

}  // namespace stepcast::cli
