// stepcast tune --live: trials that train.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/study/tuned_fields.h"

namespace stepcast::cli {

struct LiveTuning {
  std::string scenario;
  std::vector<TunedField> fields;
  std::int64_t trials = 27, steps = 81;  ///< trials at first, and steps of those that are left
  bool hyperband = false;                ///< which decides about the number of trials
  std::uint64_t seed = 1;
  std::string device = "auto", text;
  bool json = false;
};

/// Returns the exit code.
int tune_live(const LiveTuning& tuning);

}  // namespace stepcast::cli
