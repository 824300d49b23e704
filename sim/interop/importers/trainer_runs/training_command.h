// Finds the command of a shell script that starts fine-tuning, and splits it into its parts.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/settings/flag_list.h"

namespace stepcast {

/// A parsed fine-tuning command. Its arguments are stored like YAML settings: --bf16 becomes the
/// key "bf16" with the value "true".
struct TrainingCommand {
  int line = 0;
  std::string program = {};      ///< a Python file or module, or a tool's command such as "trl sft"
  std::string config_file = {};  ///< the YAML file that has further arguments, if there is one
  std::vector<Flag> arguments = {};
  /// The options of `accelerate launch`, if that starts the program.
  std::optional<std::vector<Flag>> accelerate_options = {};
  bool is_one_process = false;  ///< Nothing starts further processes.
  /// The process and node counts passed to the launcher. Each is 0 if the command does not give it.
  std::int64_t processes = 0, nodes = 0, processes_per_node = 0;
  std::int64_t visible_gpus = 0;  ///< number of GPUs in CUDA_VISIBLE_DEVICES; 0: all
  std::vector<Note> assumed = {};
  std::vector<Problem> gpu_problems = {};  ///< why the GPUs of a run on several nodes are unknown
  std::string folder = {};                 ///< the working directory set by `cd`, if any
};

/// Returns whether TrainingCommand::program is one of ms-swift's.
bool is_swift_program(std::string_view program);

/// Returns whether the script `text` seems to start the Trainer, TRL, axolotl, LLaMA-Factory,
/// ms-swift or torchtune.
bool starts_fine_tuning(std::string_view text);

/// Returns whether the evaluation of the script `text`, and of those that it starts, reaches a
/// training command.
bool reaches_training_command(const std::string& text, const std::string& file);

/// Evaluates the script, and returns its first training command, or the one selected with --set
/// command=N. `settings` holds the --set values. The entries for "command" and for script variables
/// are removed from it, and the remaining ones override arguments. Throws Error(kInput) if there is
/// no command, or if a value that matters is unknown.
TrainingCommand find_training_command(const std::string& text, const std::string& file,
                                      std::map<std::string, std::string>& settings,
                                      std::int64_t gpus_per_node);

}  // namespace stepcast
