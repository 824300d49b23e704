#include "tools/cli/common/simulation_arguments.h"

namespace stepcast::cli {

Option& declare_fidelity(Options& options, std::string& fidelity) {
  return options
      .add("--fidelity", fidelity,
           "fluid: each collective is one flow; message: SimGrid simulates each chunk (slower)")
      .one_of({"fluid", "message"});
}

void SimulationArguments::declare(Options& options) {
  declare_fidelity(options, fidelity);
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
