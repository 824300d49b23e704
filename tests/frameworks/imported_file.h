// Imports a file as `stepcast import auto` does.
#pragma once

#include <algorithm>
#include <string>
#include <utility>

#include "sim/apps/interop/importers/run_import.h"

namespace stepcast {

/// Imports `file` for dgx-h100, with `log` as --log if that is not empty. Throws what the import
/// throws, and Error(kUsage) for a file that describes no run.
inline ImportedRun imported_file(const std::string& file, FrameworkOptions options = {},
                                 const std::string& log = "") {
  options.topology = "dgx-h100";
  RunInput input{.format = "auto", .file = file, .options = std::move(options)};
  recognize_input(input, [](const std::string& path) { return read_training_log(path); });
  if (std::ranges::count(run_formats(), input.format) == 0)
    throw Error(ErrorKind::kUsage, file + " describes a model or a node");
  if (!log.empty()) input.given_log = read_training_log(log);
  return import_run(std::move(input), Library{STEPCAST_SOURCE_DIR}, "scenario");
}

}  // namespace stepcast
