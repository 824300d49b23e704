// stepcast tune --live: hyperparameter search with real training runs.
#pragma once

#include <string>

#include "tools/cli/common/answer.h"
#include "tools/cli/results/trial_search.h"

namespace stepcast::cli {

struct LiveTuning : TrialSearch {
  std::string device = "auto", text;
};

/// Runs a hyperparameter search with real training, prints the results, and returns the exit code.
int tune_live(const LiveTuning& tuning, const FormatArguments& formats);

}  // namespace stepcast::cli
