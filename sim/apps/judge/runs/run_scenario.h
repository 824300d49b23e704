// Reads the files of one measured run as a scenario with measurements.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "sim/apps/interop/importers/logs/log_measurement.h"
#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/apps/judge/runs/measurements.h"
#include "sim/apps/judge/runs/run_files.h"

namespace stepcast {

/// Reads the logs of one run, each only once and with progress.
class RunLogs {
 public:
  explicit RunLogs(std::function<void(const std::string& work)> on_work)
      : on_work_(std::move(on_work)) {}

  /// Returns the contents of a log, or of the TensorBoard event files in a folder. Throws the
  /// errors of read_training_log().
  const TrainingLog& read(const std::string& path);
  /// Makes read() return `log` for the output folder `folder`, whose files an import has joined.
  void remember(const std::string& folder, const TrainingLog& log) { logs_.emplace(folder, log); }

 private:
  std::function<void(const std::string& work)> on_work_;
  std::map<std::string, TrainingLog> logs_;
};

struct RunScenario {
  std::string file;  ///< names the run in messages
  Scenario scenario;
  /// The `stepcast import` command that is equivalent to this run's automatic import, or empty if
  /// the run was not imported. Messages suggest this command so that the user can inspect the
  /// generated scenario.
  std::string import_command = {};
  bool is_probe = false;
  bool is_of_job = false;  ///< The job that the question asks about describes the run.
  bool is_stated =
      false;  ///< The figures come from the scenario, and not from a log or a typed value.
  bool has_other_settings = false;  ///< Its log contradicts a setting of `scenario`.
  RunTimes times = {};
  /// The notes of the import. They are held back until it is known that its scenario is used.
  std::vector<Note> import_notes = {};
  Draft source = {};  ///< loads `scenario`, apart from its measurements
};

/// Thrown if a run's log names a different GPU than its scenario.
class OtherGpuError : public Error {
 public:
  using Error::Error;
};

/// Loads or imports the run in `files`. The overrides `profiles` are applied only if `files.file`
/// is a scenario. Throws Error, with a suggested command, if the files describe no run, contradict
/// each other or have no measurement. Throws OtherGpuError if the log is from a different GPU.
RunScenario read_run_scenario(const RunFiles& files, const Changes& profiles, RunLogs& logs,
                              const MeasurementContext& context);

/// Gives `run` the figures of `measurement`, and passes on its warnings and assumptions. Throws
/// Error(kInput) if there are no figures.
void add_measurement(RunScenario& run, LogMeasurement measurement, Notes& notes);

/// Marks `run` as stated by its scenario. If the log that the scenario was imported from is still
/// beside it, and still gives the same step time, the run gets that log's steps.
void add_stated_times(RunScenario& run, const MeasurementContext& context);

}  // namespace stepcast
