// What the readers of verl's RL and supervised trainers share: the model, and the plan of FSDP or
// Megatron-Core.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/run_import.h"
#include "sim/interop/verl/verl_settings.h"

namespace stepcast {

/// The prefixes under which a trainer has its settings.
struct VerlTrainerKeys {
  std::string fsdp, megatron, optimizer;
};

class VerlReader {
 public:
  /// Keeps references to its arguments.
  VerlReader(VerlSettings& settings, const FrameworkOptions& options)
      : settings_(settings), config_(settings.config), options_(options) {}

 protected:
  /// Reads the model at the first of `keys`, and its adapters.
  void read_model(std::string_view keys);
  /// Returns the number of GPUs: --gpus, or else the product of the settings `nodes` and
  /// `per_node`.
  std::int64_t gpus_of(const char* nodes, const char* per_node, std::int64_t usual_per_node);
  void read_fsdp(const VerlTrainerKeys& keys, std::string_view ulysses_keys, std::int64_t gpus);
  void read_megatron(const VerlTrainerKeys& keys, std::int64_t gpus);
  /// Records `key` as enabling the unsupported `feature` if `is_used` is true.
  void refuse_if(bool is_used, std::string_view key, const std::string& feature);

  /// Throws an Error for the problems recorded so far, for settings that were read but have unknown
  /// values, and for unread keys that are not known to be harmless.
  void check_settings();
  /// Opens the scenario's object, and writes all members but `training`, `rl` and `run`.
  void begin_scenario(JsonWriter& json, std::int64_t gpus) const;
  /// Writes the members of `training` that do not describe the batch.
  void write_training(JsonWriter& json) const;
  std::vector<Note> notes() const;

  VerlSettings& settings_;
  Config& config_;
  const FrameworkOptions& options_;
  Plan plan_;

 private:
  void read_megatron_layers(const std::string& prefix);
  void set_replicas(std::int64_t gpus);
  void refuse_unknown_values();

  std::string model_;
  bool is_megatron_ = false, is_fp8_ = false, is_pure_bf16_ = false;
  std::int64_t lora_rank_ = 0;
  std::vector<std::string> lora_targets_;
};

}  // namespace stepcast
