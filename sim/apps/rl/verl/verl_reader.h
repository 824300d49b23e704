// The base class of the importers for verl's RL and supervised trainers. It reads the model and the
// FSDP or Megatron-Core parallelism settings.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/importers/run_import.h"
#include "sim/apps/rl/verl/verl_log.h"
#include "sim/apps/rl/verl/verl_settings.h"

namespace stepcast {

/// The key prefixes of a verl trainer's FSDP, Megatron and optimizer settings, such as
/// "actor.fsdp_config.".
struct VerlTrainerKeys {
  std::string fsdp, megatron, optimizer;
  std::string strategy;  ///< space-separated keys, of which the first that is set selects FSDP2
};

class VerlReader {
 public:
  /// `settings` and `options` must outlive the reader.
  VerlReader(VerlSettings& settings, const FrameworkOptions& options)
      : settings_(settings), config_(settings.config), options_(options) {}

 protected:
  /// Reads the model, whose path comes from the first of the space-separated `keys` that is set.
  void read_model(std::string_view keys);
  /// Returns the number of GPUs: --gpus, or else the product of the settings `nodes` and
  /// `per_node`.
  std::int64_t gpus_of(const char* nodes, const char* per_node, std::int64_t usual_per_node);
  /// Returns how many of --samples an epoch trains on, or 0 without that option. verl drops the
  /// last incomplete `batch`.
  std::int64_t samples_of_epoch(std::int64_t batch);
  void read_fsdp(const VerlTrainerKeys& keys, std::string_view ulysses_keys, std::int64_t gpus);
  void read_megatron(const VerlTrainerKeys& keys, std::int64_t gpus);
  /// If `is_used` is true, records an error that the setting `key` enables `feature`, which is not
  /// supported.
  void refuse_if(bool is_used, std::string_view key, const std::string& feature);

  /// Throws an Error if any problem was recorded, if the value of a needed setting could not be
  /// determined, or if the config has a key that was never read and is not known to be harmless.
  void check_settings();
  /// Begins the scenario's JSON object, and writes all members except "training", "rl" and "run".
  void begin_scenario(JsonWriter& json, std::int64_t gpus);
  /// Writes the precision, loss and adapter members of the scenario's "training" object.
  void write_training(JsonWriter& json, const char* unchunked_loss = "fused") const;

  VerlSettings& settings_;
  Config& config_;
  const FrameworkOptions& options_;
  Plan plan_;
  bool is_megatron_ = false;
  /// The run's own checkpoint if --model selects a model of other sizes, and otherwise empty.
  std::string replaced_model_;

 private:
  void read_adapters();
  void read_megatron_layers(const std::string& prefix);
  void read_megatron_recompute(const std::string& prefix);
  /// Reports the unread settings that change the step in a way that is not modeled.
  void report_left_out_settings();
  void set_replicas(std::int64_t gpus);
  void refuse_unknown_values();

  std::string model_;
  bool is_fp8_ = false, has_16_bit_weights_ = false;
  std::int64_t lora_rank_ = 0;
  std::vector<std::string> lora_targets_;
};

// Converts the settings of verl's RL or supervised trainer into a scenario. The caller must
// validate the scenario.

ImportedRun read_verl_rl(VerlSettings& settings, const std::optional<VerlLog>& log,
                         const FrameworkOptions& options);
ImportedRun read_verl_sft(VerlSettings& settings, const FrameworkOptions& options);

}  // namespace stepcast
