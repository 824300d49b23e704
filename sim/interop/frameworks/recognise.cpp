#include "sim/interop/frameworks/recognise.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>

#include "sim/base/text/file_extension.h"
#include "sim/base/words.h"
#include "sim/interop/frameworks/settings.h"

namespace stepcast {
namespace {

struct Mark {
  std::string_view text, format;
};

/// Of files that are no settings.
constexpr std::array kWords = {
    Mark{"<system ", "nccl-topology"},     Mark{"CPU Affinity", "nvidia-smi-topo"},
    Mark{"--num-layers", "megatron-lm"},   Mark{"--num_layers", "megatron-lm"},
    Mark{"num_layers ...", "megatron-lm"},
};
/// Settings that files of one program have. NeMo's come before those that Megatron Bridge shares.
constexpr std::array kSettings = {
    Mark{"zero_optimization", "deepspeed"},
    Mark{"zero_optimization.stage", "deepspeed"},
    Mark{"train_micro_batch_size_per_gpu", "deepspeed"},
    Mark{"tokens.micro_batch_size", "nanotron"},
    Mark{"training.seq_len", "torchtitan"},
    Mark{"training.max_context_length", "torchtitan"},
    Mark{"trainer.devices", "nemo"},
    Mark{"trainer.num_nodes", "nemo"},
    Mark{"model.tensor_model_parallel_size", "megatron-bridge"},
    Mark{"architectures", "huggingface-config"},
    Mark{"base_model", "axolotl"},
    Mark{"peft_type", "peft"},
    Mark{"model._component_", "torchtune"},
    Mark{"tokenizer._component_", "torchtune"},
    Mark{"finetuning_type", "llama-factory"},
    Mark{"cutoff_len", "llama-factory"},
    Mark{"template", "llama-factory"},
    Mark{"lora_target", "llama-factory"},
    Mark{"model_type", "huggingface-config"},
    Mark{"model_name_or_path", "trl"},
    Mark{"distributed_type", "accelerate"},
    Mark{"compute_environment", "accelerate"},
};

std::optional<FlagList> settings_in(const std::string& text, const std::string& file) {
  try {
    return read_settings(text, file, {});
  } catch (const Error& error) {
    // Without the library that reads them it can't be told what they are.
    if (error.kind() == ErrorKind::kUnsupported) throw;
    // The reason is more useful than "unknown format" if the name says that these are settings.
    for (const char* extension : {".yaml", ".yml", ".toml", ".json"})
      if (has_extension(file, extension)) throw;
    return std::nullopt;
  }
}

}  // namespace

std::string_view format_of(const std::string& text, const std::string& file) {
  for (const auto& [word, format] : kWords)
    if (text.find(word) != std::string::npos) return format;
  std::optional<FlagList> settings = settings_in(text, file);
  if (!settings) return "";
  const auto* const known =
      std::ranges::find_if(kSettings, [&](const Mark& mark) { return settings->has(mark.text); });
  return known == kSettings.end() ? "" : known->format;
}

}  // namespace stepcast
