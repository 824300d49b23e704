// Declares FineTune, which collects the settings of a fine-tuning run while its files are imported,
// and the per-framework readers that fill it.
#pragma once

#include <cmath>
#include <optional>

#include "sim/apps/interop/importers/config.h"
#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/importers/versions/releases.h"
#include "sim/apps/interop/shell/named_files.h"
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
  /// The Accelerate config (`launcher`) and the DeepSpeed config (`deepspeed`), if the user
  /// provided them.
  std::optional<Config> launcher = {}, deepspeed = {};
  Releases releases = {};

  FrameworkRun run = {};
  Adapters adapters = {};
  SequenceLengths lengths = {};
  Objective objective = {};
  /// The image settings. A reader sets images.count to 1 if the config implies that the run uses
  /// images.
  Images images = {};
  bool adapts_only_text = false;  ///< true if the LoRA targets exclude the vision tower
  AttentionApi attention = AttentionApi::kSdpa;
  WeightOptions smaller_weights = {};
  /// Tables of the config keys that are recognized but not imported, such as keys that do not
  /// affect performance. They distinguish these keys from unknown ones when the keys that the
  /// importer did not read are reported.
  std::vector<const KeyTables*> known_keys = {};
  /// One error for each required value that is not in the files and must be given with a
  /// command-line option.
  std::vector<Problem> missing = {};

  std::string model_folder = {};  ///< the folder from which config.json was read, if any
  /// The data sets that the configuration names. They are read if all are local JSON files.
  std::vector<std::string> data_files = {};
  std::int64_t first_samples = 0;  ///< DataSetOptions::first_samples
  /// Whether each sample is cut at seq_len before the samples are concatenated.
  bool cuts_before_concatenating = false;
  /// The size of the evaluation split: a fraction of the dataset if below 1, and otherwise a number
  /// of samples.
  double held_out = 0;
  /// The evaluation batch size per GPU, or 0 if the run has no evaluation.
  std::int64_t eval_batch_size = 0;
  bool evaluation_logits = false;  ///< Liger's loss skips the logits only in training.

  /// The config key that selects quantized base weights; empty if not quantized.
  std::string quantized_by = {};
  /// The compute precision. If unset, the precision in Accelerate's config applies, or fp32 if
  /// there is none.
  std::optional<Dtype> precision = {};
  /// Whether the model is loaded in a 16-bit dtype. Such a model gets fp32 master weights only with
  /// FSDP1 or DeepSpeed.
  bool loads_16_bits = false;
  /// The FSDP version, 1 or 2. The Trainer defaults to 2, whereas axolotl and Accelerate default to
  /// 1.
  std::int64_t fsdp_version = 2;
  Distribution distribution = Distribution::kDdp;
  bool shards_within_nodes = false;
  /// Whether Axolotl sets up FSDP. Unlike the Trainer, it needs only fsdp_config, reads
  /// Accelerate's keys there, and checkpoints whole layers under FSDP2.
  bool has_axolotl_fsdp = false;
  /// True if DeepSpeed's optimizer replaces the Trainer's optimizer.
  bool has_deepspeed_optimizer = false;
  bool forces_cpu_optimizer = true;      ///< DeepSpeed's zero_force_ds_cpu_optimizer
  std::int64_t max_steps = 0;            ///< fixed length of the run in steps; 0: not set
  std::int64_t max_steps_per_epoch = 0;  ///< 0: no limit
  std::int64_t max_samples = 0;  ///< the maximum number of samples per epoch, or 0 for no limit
  NamedFiles files = {};         ///< the files as the training command sees them

  bool has_adapters() const { return adapters.rank > 0; }
  bool uses_fsdp(std::int64_t version) const {
    return distribution == Distribution::kFsdp && fsdp_version == version;
  }
  bool uses_zero_3() const {
    return distribution == Distribution::kDeepspeed && run.plan.zero_stage == 3;
  }
  /// Returns the number of GPUs. The --gpus option takes precedence over the imported files. If
  /// neither gives a number, all GPUs of one node are used.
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
  void leave_out(const std::string& sentence) { stepcast::leave_out(run.left_out, sentence); }
  /// Sets a switch of the stack, in place of any earlier value.
  void set_switch(const std::string& key, bool is_on) {
    std::erase_if(run.switches, [&](const auto& pair) { return pair.first == key; });
    run.switches.emplace_back(key, is_on);
  }
  /// Records a problem for each unsupported feature in `tables.rejected` that the config enables.
  /// Also saves a pointer to `tables`, to classify later the config keys that the importer did not
  /// read.
  void classify_keys(Config& config, const KeyTables& tables) {
    config.reject_keys(tables.rejected);
    known_keys.push_back(&tables);
  }
  /// Sets the quantization format of the base weights. `key` is the config key that selected the
  /// format, and is saved for error messages.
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
/// Reads the arguments of a user-written script built on the Hugging Face Trainer. The arguments
/// are recognized by their conventional names.
void read_custom_program(Config& config, FineTune& tune);
/// Reads PEFT's adapter_config.json, and any arguments of the Trainer that --set has added to it.
void read_peft(Config& config, FineTune& tune);
/// Reads a Trainer run that has no training config, only an Accelerate config or a log. `config`
/// holds the Trainer arguments from --set or from the log.
void read_bare_trainer(Config& config, FineTune& tune);

}  // namespace stepcast
