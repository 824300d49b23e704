// Arguments that commands which simulate share.
#pragma once

#include <string>

#include "sim/engine/simulate.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

Option& declare_fidelity(Options& options, std::string& fidelity);

struct SimulationArguments {
  std::string fidelity = "fluid";
  std::string folding = "full";

  void declare(Options& options);
  SimulateOptions options() const;
};

}  // namespace stepcast::cli
