// A fine-tuning run as a launch script or an output folder describes it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/fine_tuning/fine_tuning_run.h"

namespace stepcast {

/// A value that affects the step time, and that the files of a run do not state.
struct GuessedSetting {
  std::string key;     ///< the key of --set that replaces the guess; empty for the number of GPUs
  std::string advice;  ///< the option as it is suggested to the user, such as "--gpus N"
};

struct DescribedRun {
  std::vector<RunFile> files = {};
  std::int64_t num_gpus = 0;  ///< 0: taken from the files
  std::vector<Note> assumed = {};
  std::vector<GuessedSetting> guessed = {};
  bool lacks_arguments = false;            ///< The files do not show how the run is sharded.
  std::vector<Problem> gpu_problems = {};  ///< why the number of GPUs could not be determined
};

}  // namespace stepcast
