// stepcast collective --live: the table of nccl-tests, measured between ranks of this machine.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tools/cli/common/answer.h"

namespace stepcast::cli {

struct LiveSweep {
  bool live = false;
  int ranks = 2;
  int rounds = 20;
  int iterations = 20;
  std::string profile;  ///< file of a network profile to write; empty: a table of one operation
};

/// Measures and prints. Returns the exit code. Throws Error(kLiveRank) when a rank fails.
int run_live_sweep(const LiveSweep& sweep, const std::string& op,
                   const std::vector<std::int64_t>& sizes, const FormatArguments& formats);

}  // namespace stepcast::cli
