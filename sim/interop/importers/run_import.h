// Imports a training run: finds the reader of its files, adds the measurements of its log, and
// checks the scenario.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/framework_run.h"
#include "sim/interop/importers/logs/training_log.h"

namespace stepcast {

/// The files of a run, and what the user adds to them.
struct RunInput {
  std::string format = {};  ///< one of run_formats(), or "auto" before recognize_input()
  std::string file = {};
  std::vector<std::string> command = {};             ///< a Megatron-LM command, instead of `file`
  std::vector<std::string> further_files = {};       ///< only for fine-tuning
  std::map<std::string, std::string> settings = {};  ///< the values given with --set
  FrameworkOptions options = {};
  std::optional<TrainingLog> own_log = {};    ///< the parsed `file`, if it is a log
  std::optional<TrainingLog> given_log = {};  ///< a log that accompanies the configuration

  /// The number of GPUs installed in the run's machines. It is the fallback if no file states how
  /// many the run used; 0: unknown.
  std::int64_t machine_gpus = 0;
  std::vector<Note> assumed = {};  ///< what recognize_input() has assumed

  /// Stores `log` as `given_log`, keeping any facts that only the previous log had.
  void add_log(TrainingLog log);
  /// Returns the log whose measurements the scenario gets, or null.
  const TrainingLog* log() const { return given_log ? &*given_log : own_log ? &*own_log : nullptr; }
};

using ReadLog = std::function<TrainingLog(const std::string& file)>;

struct ImportedRun {
  std::string scenario = {};  ///< the scenario as JSON text
  /// Notes for the user, whose texts begin with "assumed: ", "left out: " or "measured: ".
  std::vector<Note> notes = {};
  /// The last note on the log, without its label. If the log has no figures, it gives the reason.
  std::string measurement_remark = {};
};

/// Returns the notes for an importer's assumptions and for the settings that it left out, with the
/// labels of ImportedRun::notes.
std::vector<Note> setting_notes(const std::vector<Note>& assumed,
                                const std::vector<std::string>& left_out);

/// Returns the names of the formats that describe a run.
std::vector<std::string_view> run_formats();

/// Returns whether `format` describes a fine-tuning run.
bool is_fine_tuning_format(std::string_view format);

/// Replaces the format "auto" with that of the file, which may also describe a node or a model, and
/// sets `own_log` with `read_log` if the file is a log, or `given_log` if it is the folder of a
/// run. Throws Error(kInput) if the format is not recognized, or is not that of the log.
void recognize_input(RunInput& input, const ReadLog& read_log);

/// Returns the scenario of a recognized run. Errors about its fields name the settings of the
/// imported file, or else `scenario_file`. Throws Error as the readers and scenario_text() do, and
/// Error(kInput) if the log contradicts the configuration.
ImportedRun import_run(RunInput input, const Library& library, const std::string& scenario_file);

}  // namespace stepcast
