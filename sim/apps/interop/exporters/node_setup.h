// The container and the Python packages that a node needs to run an exported job.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct PythonPackage {
  std::string_view module;       ///< the name that a program imports
  std::string_view requirement;  ///< the argument of pip install
  bool is_in_container = false;  ///< true if the package is preinstalled in the container image
  bool is_compiled = false;      ///< true if pip builds the package against the installed PyTorch
};

/// Returns the packages that the scenario's script for `framework` imports.
std::vector<PythonPackage> required_packages(const Scenario& scenario, Framework framework);

/// Returns the setup instructions for a node, as lines of text. The commands start a container for
/// the scenario's GPUs, check out the framework version that `job` targets, and install the
/// packages that the container lacks. For Slurm, they instead prepare a container image that srun
/// starts with Pyxis.
std::vector<std::string> node_setup(const Scenario& scenario, const TrainingJob& job,
                                    Launcher launcher);

/// The srun options, in shell syntax, that run the job in the container image $CONTAINER_IMAGE.
/// They expand to nothing if that variable is not set.
inline constexpr std::string_view kSrunContainerOptions =
    R"sh(${CONTAINER_IMAGE:+--container-image="$CONTAINER_IMAGE" --container-workdir="$PWD"} \
  ${CONTAINER_IMAGE:+--container-mounts="$PWD:$PWD${CONTAINER_MOUNTS:+,$CONTAINER_MOUNTS}"})sh";

}  // namespace stepcast
