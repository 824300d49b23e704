// Reads the files of one measured run as a scenario with measurements.
#pragma once

#include "sim/question/measurements.h"
#include "sim/question/run_files.h"

namespace stepcast {

struct RunScenario {
  std::string file;  ///< names the run in messages
  Scenario scenario;
  /// The `stepcast import` command that is equivalent to this run's automatic import, or empty if
  /// the run was not imported. Messages suggest this command so that the user can inspect the
  /// generated scenario.
  std::string import_command = {};
  bool is_probe = false;
};

/// Thrown if a run's log names a different GPU than its scenario.
class OtherGpuError : public Error {
 public:
  using Error::Error;
};

/// Loads or imports the run in `files`. The overrides `profiles` are applied only if `files.file`
/// is a scenario. Throws Error, with a suggested command, if the files describe no run, contradict
/// each other or have no measurement. Throws OtherGpuError if the log is from a different GPU.
RunScenario read_run_scenario(const RunFiles& files, const Changes& profiles,
                              const MeasurementContext& context);

}  // namespace stepcast
