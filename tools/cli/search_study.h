// `stepcast search` for a study: many searches, in worker processes and on several machines.
#pragma once

#include <string>

#include "sim/study/study.h"

namespace stepcast::cli {

struct StudyArguments {
  std::string store;  ///< empty: results are not stored
  std::string shard;  ///< empty: taken from the environment
  bool merge = false;
  int workers = 0;
  bool any() const { return !store.empty() || !shard.empty() || merge || workers > 0; }
};

/// Runs the study in `file`. `options` defines the search space.
int search_study(const std::string& file, StudyOptions options, const StudyArguments& arguments,
                 bool json, const std::string& csv);

}  // namespace stepcast::cli
