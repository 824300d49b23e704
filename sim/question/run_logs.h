// Reads the logs of one measured run, each only once and with progress.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "sim/apps/interop/importers/logs/training_log.h"

namespace stepcast {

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

}  // namespace stepcast
