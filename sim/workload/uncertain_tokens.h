// The warnings with which a captured step says that its count of tokens may be wrong.
#pragma once

#include <algorithm>

#include "sim/base/messages/note.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

inline constexpr const char* kUncertainBatchCode = "uncertain_batch";
inline constexpr const char* kUncertainTokensCode = "uncertain_tokens";

/// Returns the warning that says why `facts.tokens` may be wrong, or null if it is certain. A run
/// is not priced in that unit while there is one.
inline const Note* doubt_about_tokens(const StepFacts& facts) {
  const auto found = std::ranges::find_if(facts.coded_warnings, [](const Note& warning) {
    return warning.code == kUncertainBatchCode || warning.code == kUncertainTokensCode;
  });
  return found == facts.coded_warnings.end() ? nullptr : &*found;
}

}  // namespace stepcast
