// Reads the files of one measured run as a scenario with measurements.
#pragma once

#include "sim/question/measurements.h"
#include "sim/question/run_files.h"

namespace stepcast {

struct RunScenario {
  std::string file;  ///< names the run in messages
  Scenario scenario;
  /// The command that imports the run, if it was imported. The user has then not seen its scenario.
  std::string import_command = {};
  bool is_probe = false;
};

/// Thrown if a run's log names a different GPU than its scenario.
class OtherGpuError : public Error {
 public:
  using Error::Error;
};

/// Reads `files`, and applies the overrides `profiles` if they include a scenario. Throws Error,
/// which suggests a command, if the files describe no run, contradict each other or have no
/// measurement. Throws OtherGpuError if the log is from another GPU.
RunScenario read_run_scenario(const RunFiles& files, const Changes& profiles,
                              const MeasurementContext& context);

}  // namespace stepcast
