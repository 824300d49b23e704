// `--vary` for a captured scenario: each value of a script's argument is captured separately.
#pragma once

#include <string>
#include <vector>

#include "sim/study/tuning.h"

namespace stepcast::cli {

struct TunedScript {
  Tuning tuning;
  std::vector<std::vector<std::string>>
      changes;  ///< for each row, the overrides that give the scenario that row's values
};

/// Works like tune(). A field that a captured scenario does not have is an argument of its script.
/// One such field may be a range of integers, in which three values are found: the largest that
/// leaves the memory headroom free, a large one that is not tight on memory, and the smallest power
/// of two that is nearly as fast. Throws Error(kUnsupported) if the script would have to run, but
/// was not captured on this machine.
TunedScript tune_script(const std::string& scenario, const std::vector<TunedField>& fields,
                        const TuningOptions& asked, const Library& library);

}  // namespace stepcast::cli
