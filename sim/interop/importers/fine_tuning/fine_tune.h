// The state that accumulates while a fine-tuning run's files are imported, and the per-framework
// readers that fill it.
#pragma once

#include <cmath>
#include <optional>

#include "sim/interop/importers/config.h"
#include "sim/interop/importers/framework_run.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/adapters.h"
#include "sim/plan/objective.h"
#include "sim/plan/sequence_lengths.h"
#include "sim/plan/weight_options.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The library that distributes a run over its GPUs.
enum class Distribution : std::uint8_t { kDdp, kFsdp, kDeepspeed };

struct FineTune {
  const FrameworkOptions& options;
  const Library& library;
  std::int64_t gpus_per_node = 1;
  /// Accelerate's and DeepSpeed's files, if the user gave them.
  std::optional<Config> launcher = {}, deepspeed = {};

  FrameworkRun run = {};
  Adapters adapters = {};
  SequenceLengths lengths = {};
  Objective objective = {};
  Images images = {};               ///< `count` is 1 if a setting shows that the run uses images
  bool adapts_only_text = false;    ///< The adapters' targets exclude a vision tower.
  bool uses_flash_package = false;  ///< attention uses the flash-attn package, not SDPA
  WeightOptions smaller_weights = {};
  /// The tables that classify the configuration keys which the readers do not convert, such as
  /// harmless ones.
  std::vector<const KeyTables*> known_keys = {};
  /// One sentence for each value that the files lack and a command-line option must supply.
  std::vector<Problem> missing = {};

  std::string model_folder = {};  ///< the folder from which config.json was read, if any
  /// The data sets that the configuration names. They are read if all are local JSON files.
  std::vector<std::string> data_files = {};
  double held_out = 0;  ///< samples for evaluation: a fraction of the data set, or a number
  std::int64_t eval_batch_size = 0;  ///< samples per GPU in an evaluation; 0: the run has none

  std::string quantized_by = {};        ///< the key that quantizes the base weights
  std::optional<Dtype> precision = {};  ///< empty: the launcher's, or else fp32
  /// The model is loaded in 16 bits. Only FSDP1 and DeepSpeed then add master weights.
  bool loads_16_bits = false;
  /// 2 is the Trainer's default; axolotl and Accelerate default to 1.
  std::int64_t fsdp_version = 2;
  Distribution distribution = Distribution::kDdp;
  bool shards_within_nodes = false;
  bool has_deepspeed_optimizer = false;  ///< DeepSpeed's optimizer replaces the Trainer's
  std::int64_t max_steps = 0;            ///< fixed length of the run in steps; 0: not set
  std::int64_t max_steps_per_epoch = 0;  ///< 0: no limit
  std::int64_t max_samples = 0;          ///< limit on the samples of an epoch; 0: none

  bool has_adapters() const { return adapters.rank > 0; }
  /// Returns the number of GPUs: that of --gpus, of the files, or else of one node.
  std::int64_t num_gpus() const {
    if (options.num_gpus != 0) return options.num_gpus;
    return run.num_gpus != 0 ? run.num_gpus : gpus_per_node;
  }
  /// Returns how many of a data set's `samples` remain for training after the evaluation split.
  double without_held_out(double samples) const {
    return std::max(std::round(samples - (held_out < 1 ? held_out * samples : held_out)), 1.0);
  }
  void assume(std::string_view code, std::string sentence, MessageFields fields = {},
              std::string option = {}) {
    run.assumed.push_back(
        assumption_note(code, std::move(sentence), std::move(fields), std::move(option)));
  }
  void leave_out(std::string sentence) { run.left_out.push_back(std::move(sentence)); }
  /// Rejects the keys of `tables` that change the kind of run, and keeps the tables for the report
  /// of unread keys.
  void classify_keys(Config& config, const KeyTables& tables) {
    config.reject_keys(tables.rejected);
    known_keys.push_back(&tables);
  }
  /// Sets the format of the base weights, which the key `key` selects.
  void quantize(BaseWeights format, std::string key) {
    adapters.base_weights = format;
    quantized_by = std::move(key);
  }
};

// Each of these reads one framework's training configuration, with the framework's defaults.
void read_axolotl(Config& config, FineTune& tune);
void read_llama_factory(Config& config, FineTune& tune);
void read_ms_swift(Config& config, FineTune& tune);
void read_trl(Config& config, FineTune& tune);
void read_torchtune(Config& config, FineTune& tune);
/// Reads the arguments of a program that is written around the Trainer, by their usual names.
void read_custom_program(Config& config, FineTune& tune);
/// Reads PEFT's adapter_config.json, and any arguments of the Trainer that --set has added to it.
void read_peft(Config& config, FineTune& tune);
/// Reads a run that only Accelerate's file describes; `config` has the arguments from --set.
void read_bare_trainer(Config& config, FineTune& tune);

}  // namespace stepcast
