// Implements `stepcast profile --for` for a captured training script. It times the recorded
// operators by replaying them in the user's PyTorch, and does not use stepcast's own kernels.
#pragma once

#include <optional>
#include <string>

#include "tools/cli/common/answer.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// The arguments of `stepcast profile` that apply to a capture.
struct RecordProfileArguments : FormatArguments {
  std::string scenario, output, python;
  std::string on = "auto";  ///< the device type to profile on: "cpu", "cuda" or "auto"
  int gpu = 0, rounds = 8;
  std::optional<double> budget;
  bool runs_compiled = false, again = false;

  /// Declares the command-line options that apply only to captured scripts.
  void declare(Options& options, const Option& scenario_option);
};

int profile_record(const RecordProfileArguments& arguments);

}  // namespace stepcast::cli
