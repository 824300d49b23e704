// The arguments of Transformers' Trainer, on which axolotl, LLaMA-Factory and TRL are built.
#pragma once

#include "sim/interop/importers/fine_tuning/fine_tune.h"
#include "sim/interop/importers/fine_tuning/rl_methods.h"

namespace stepcast {

/// The names and defaults in which a framework differs from TrainingArguments.
struct TrainerDialect {
  std::string_view micro_batch_key = "per_device_train_batch_size";
  std::int64_t micro_batch_size = 8;
  std::string_view epochs_key = "num_train_epochs";
  double epochs = 3;
  std::string_view optimizer_key = "optim";
  /// The default of gradient_checkpointing; empty if the framework's reader handles the key.
  std::optional<bool> checkpoints = false;
  /// The default of bf16; empty if the framework's reader handles the precision.
  std::optional<bool> bf16 = false;
  /// Whether the vision encoder and projector are frozen by default.
  bool freezes_vision_tower = false;
};

/// Reads the batch, the length of the run, the precision, the optimizer, the kernels and the
/// sharding, including Accelerate's and DeepSpeed's files. The model and the adapters must be set.
void read_trainer_arguments(Config& config, const TrainerDialect& dialect, FineTune& tune);

/// Returns whether `config` has an argument that Transformers 5 has removed.
bool is_for_transformers_4(const Config& config);

/// Reads load_in_4bit, load_in_8bit and use_bnb_nested_quant, unless the checkpoint is quantized.
void read_bitsandbytes_keys(Config& config, FineTune& tune);

/// Throws Error(kUnsupported) if the value of `key` is a method of reinforcement learning.
void reject_rl(Config& config, std::string_view key);

/// Selects Liger's kernels for the layers, and the loss that they use.
void use_liger_kernels(Loss loss, FineTune& tune);

struct DpoSettings {
  double beta = 0.1;
  bool is_precomputed = false;
  bool has_own_reference = false;  ///< A reference model is loaded even if there are adapters.
  bool disables_dropout = true;
  bool uses_liger_loss = false;  ///< Liger's DPO loss computes the logits in chunks.
};
/// Makes the run DPO. The adapters must be set.
void use_dpo(const DpoSettings& settings, FineTune& tune);

/// The values of DPO's loss type. They all need the same forward passes.
inline constexpr std::string_view kDpoLosses =
    "sigmoid sigmoid_norm hinge ipo kto_pair exo_pair nca_pair robust bco_pair sppo_hard aot "
    "aot_pair aot_unpaired apo_zero apo_down discopop";

}  // namespace stepcast
