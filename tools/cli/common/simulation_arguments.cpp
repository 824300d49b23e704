#include "tools/cli/common/simulation_arguments.h"

namespace stepcast::cli {

void SimulationArguments::declare(Options& options) {
  options
      .add("--fidelity", fidelity,
           "fluid: each collective is one activity; message: each chunk is a flow (for small jobs)")
      .one_of({"fluid", "message"});
  options
      .add("--no-fold", folding,
           "simulate equivalent ranks separately: none (or no value) unfolds all ranks, dp unfolds "
           "only data-parallel replicas, full folds all equivalent ranks (the default)")
      .bare_means("none")
      .one_of({"none", "dp", "full"});
}

SimulateOptions SimulationArguments::options() const {
  SimulateOptions options;
  if (fidelity == "message") options.fidelity = Fidelity::kMessage;
  if (folding == "dp") options.folding = Folding::kKeepReplicas;
  if (folding == "none") options.folding = Folding::kOff;
  return options;
}

}  // namespace stepcast::cli
