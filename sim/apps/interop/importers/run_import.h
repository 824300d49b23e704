// Imports a training run as a scenario: selects the importer for the input format, attaches the
// measurements from the run's log, and validates the result.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// The input of an import: the run's files and the user's command-line options.
struct RunInput {
  std::string format = {};  ///< one of run_formats(), or "auto" before recognize_input()
  std::string file = {};
  std::vector<std::string> command = {};  ///< a Megatron-LM command, instead of `file`
  /// Additional configuration files given with --with. Only fine-tuning runs use them.
  std::vector<std::string> further_files = {};
  std::map<std::string, std::string> settings = {};  ///< the values given with --set
  FrameworkOptions options = {};
  std::optional<TrainingLog> own_log = {};    ///< the parsed `file`, if it is a log
  std::optional<TrainingLog> given_log = {};  ///< a log that accompanies the configuration

  /// The number of GPUs installed in the run's machines. It is the fallback if no file states how
  /// many the run used; 0: unknown.
  std::int64_t machine_gpus = 0;
  std::vector<Note> assumed = {};          ///< the assumptions made by recognize_input()
  std::vector<std::string> readings = {};  ///< the values given with --measured-as

  /// Stores `log` as `given_log`. Values that `log` lacks are filled in from the previous
  /// `given_log`, if there is one.
  void add_log(TrainingLog log);
  /// Returns the log that supplies the scenario's measurements, or null if there is no log.
  const TrainingLog* log() const { return given_log ? &*given_log : own_log ? &*own_log : nullptr; }
};

using ReadLog = std::function<TrainingLog(const std::string& file)>;

struct ImportedRun {
  std::string scenario = {};  ///< the scenario as JSON text
  /// Notes for the user, whose texts begin with "assumed: ", "left out: " or "measured: ".
  std::vector<Note> notes = {};
  /// The text of the last note about the log's measurements, without the "measured: " prefix. If
  /// the log yielded no measurements, this text explains why.
  std::string measurement_remark = {};
};

/// Returns an importer's assumptions, each prefixed with "assumed: ", followed by `left_out`.
std::vector<Note> setting_notes(const std::vector<Note>& assumed,
                                const std::vector<Note>& left_out);

/// Returns the names of the import formats that describe a training run, as opposed to a model or a
/// node.
std::vector<std::string_view> run_formats();

/// Returns whether `format` describes a fine-tuning run.
bool is_fine_tuning_format(std::string_view format);

/// Detects the format of `input.file` if `input.format` is "auto". The detected format may describe
/// a node or a model instead of a run. Logs are parsed with `read_log`: a log file is stored in
/// `own_log`, and the logs in a run folder in `given_log`. Throws Error(kInput) if the format is
/// not recognized, or if the requested format does not match the log.
void recognize_input(RunInput& input, const ReadLog& read_log);

/// Converts `input` into a scenario. Call recognize_input() first. An error about a scenario field
/// names the imported setting that the field came from, or `scenario_file` if there is no such
/// setting. Throws the errors of the importers and of scenario_text(), and Error(kInput) if the log
/// contradicts the configuration.
ImportedRun import_run(RunInput input, const Library& library, const std::string& scenario_file);

}  // namespace stepcast
