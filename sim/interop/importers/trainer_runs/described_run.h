// A fine-tuning run as a launch script or an output folder describes it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/fine_tuning/fine_tuning_run.h"

namespace stepcast {

struct DescribedRun {
  std::vector<RunFile> files = {};
  std::int64_t num_gpus = 0;  ///< 0: as the files say
  std::vector<Note> assumed = {};
  std::vector<std::string> guessed = {};   ///< as in FrameworkRun
  bool lacks_arguments = false;            ///< The files do not show how the run is sharded.
  std::vector<Problem> gpu_problems = {};  ///< why only the user or a log can give the GPUs
};

}  // namespace stepcast
