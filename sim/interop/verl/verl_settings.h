// The Hydra overrides of a run of verl, from its launch script or from the configuration in its
// log.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/config.h"

namespace stepcast {

/// The settings of a verl run. In `config`, the keys below "actor_rollout_ref." lack that prefix.
struct VerlSettings {
  Config config;
  std::string program = {};      ///< the module, such as "verl.trainer.main_ppo"; empty for a log
  std::string config_name = {};  ///< Hydra's --config-name, without an extension
  /// For each key whose value only a real run would know, the reason.
  std::map<std::string, std::string, std::less<>> unknown = {};
  /// The words of the command that may hold further overrides, each with its reason.
  std::vector<Problem> hidden = {};
  std::vector<Note> assumed = {};
  std::vector<std::string> left_out = {};

  bool is_log() const { return program.empty(); }
  /// Adds a setting. It removes an earlier one if `value` is null.
  void set(std::string key, std::string value, int line);
};

/// Returns whether `text` is a script that starts one of verl's trainers.
bool is_verl_script(const std::string& text);

/// Evaluates the script without running it. `given` has the values of its variables. torchrun's
/// sizes become the keys "nnodes" and "nproc_per_node". `run` selects one of several runs, from 1.
/// Throws Error(kInput) if it starts none, or several and `run` is 0.
VerlSettings read_verl_script(const std::string& text, const std::string& file,
                              std::map<std::string, std::string> given, std::int64_t run = 0);

}  // namespace stepcast
