#include "tools/cli/common/simulation_arguments.h"

namespace stepcast::cli {

void SimulationArguments::declare(Options& options) {
  options
      .add("--fidelity", fidelity,
           "fluid: a collective is one activity; message: every chunk is a flow (small jobs)")
      .one_of({"fluid", "message"});
  options
      .add("--no-fold", folding,
           "simulate ranks apart that would be alike: without a value or with none all of "
           "them, with dp only data-parallel replicas; full folds whatever is alike, as "
           "without this option")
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
