// `stepcast search` with a study: many questions, in worker processes and on several machines.
#pragma once

#include <string>

#include "sim/study/study.h"

namespace stepcast::cli {

struct StudyArguments {
  std::string store;  ///< empty: answers are not kept
  std::string shard;  ///< empty: what the environment says
  bool merge = false;
  int workers = 0;
  bool any() const { return !store.empty() || !shard.empty() || merge || workers > 0; }
};

/// `options` has what a search may try.
int search_study(const std::string& file, StudyOptions options, const StudyArguments& arguments,
                 bool json, const std::string& csv);

}  // namespace stepcast::cli
