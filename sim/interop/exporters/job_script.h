// Writes the bash script of an exported training job: its environment, its files and the torchrun
// command, to be run on every node or submitted to Slurm.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

enum class Launcher : std::uint8_t {
  kEveryNode,  ///< The user runs the script on every node, with NODE_RANK and MASTER_ADDR.
  kSlurm,      ///< The user submits the script with sbatch.
};

/// The options of an exported launch script that the scenario does not specify.
struct LaunchOptions {
  Launcher launcher = Launcher::kEveryNode;
  /// The number of optimizer steps. If it is 0, a job with a `dataset` runs for the scenario's run
  /// length, and a job on mock data for 20 steps.
  std::int64_t steps = 0;
  /// The weights to start from, as a path or a name on the Hugging Face Hub; empty: random ones.
  std::string checkpoint = {};
  /// The data to train on, after which the model is saved; empty: mock data.
  std::string dataset = {};
  /// The text of the model file or Hugging Face config.json from which the model was read, if any.
  std::string model_config = {};

  bool operator==(const LaunchOptions&) const = default;
};

/// Returns the number of optimizer steps of an exported job.
std::int64_t exported_steps(const Scenario& scenario, const LaunchOptions& options);

/// Returns "Trains the checkpoint on mock data" or the like, the start of a script's heading.
std::string what_is_trained(const LaunchOptions& options);

/// Returns `text` quoted as needed to form a single shell argument.
std::string shell_word(const std::string& text);

/// Throws Error(kUsage) if `options` have a data set, but no checkpoint with its tokenizer.
void require_tokenizer(const LaunchOptions& options);

/// Returns `text` as a string literal of Python.
std::string python_string(const std::string& text);

/// Returns the variables of NCCL that make it use the network as the topology describes it.
std::map<std::string, std::string> network_environment(const Topology& topology);

struct JobFile {
  std::string name;  ///< path relative to $RUN_DIR
  std::string text;  ///< ends with a newline
};

/// The framework-specific parts of an exported launch script, such as its heading and environment
/// variables.
struct TrainingJob {
  Framework framework = Framework::kAny;
  std::vector<std::string> comments = {};     ///< lines of the script's header comment
  std::vector<std::string> environment = {};  ///< "NAME=value", which may refer to $RUN_DIR
  std::vector<JobFile> files = {};
  std::vector<std::string> arguments = {};  ///< lines of shell words after torchrun's own options
  /// The settings that the user still has to choose or check, which the heading lists.
  std::vector<std::string> to_set = {};
  bool uses_main_branch = false;  ///< The job is written for torchtitan's main branch.
};

/// Returns the number of GPUs on each machine that a script of `scenario` is started on.
std::vector<std::int64_t> gpus_of_hosts(const Scenario& scenario);

/// Returns the bash script that runs `job` on the scenario's GPUs.
std::string job_script(const Scenario& scenario, const TrainingJob& job, Launcher launcher);

/// Returns the heading, environment variables and command of the launch script for `job` as comment
/// lines. The job's files follow. They document a configuration file that is exported without the
/// script.
std::string job_as_comment(const Scenario& scenario, const TrainingJob& job);

}  // namespace stepcast
