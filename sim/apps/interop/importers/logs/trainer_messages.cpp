#include "sim/apps/interop/importers/logs/trainer_messages.h"

#include "sim/apps/interop/importers/logs/log_readers.h"

namespace stepcast {
namespace {

constexpr SettingMessage kTrainerMessages[] = {
    {"Gradient checkpointing enabled", "gradient_checkpointing", "true"},
    {"compute dtype: torch.bfloat16", "bf16", "true"},
    {"compute dtype: torch.float16", "fp16", "true"},
    {"Creating torch.bfloat16 ZeRO", "bf16", "true"},
    {"Creating torch.float16 ZeRO", "fp16", "true"},
    {"Fine-tuning method: LoRA", "use_peft", "true"},
    {"Fine-tuning method: DoRA", "use_dora", "true"},
    {"Fine-tuning method: Full", "use_peft", "false"},
    {"Quantizing model to 4 bit", "load_in_4bit", "true"},
    {"Quantizing model to 8 bit", "load_in_8bit", "true"},
    {"Liger kernel has been applied", "use_liger_kernel", "true"},
    {"Applying Liger kernels", "use_liger_kernel", "true"},
    {"Using vanilla attention", "attn_implementation", "eager"},
    {"ZeRO stage 1 optimizer", "deepspeed", "zero1"},
    {"ZeRO stage 2 optimizer", "deepspeed", "zero2"},
    {"ZeRO stage 3 optimizer", "deepspeed", "zero3"},
    {"Detected DeepSpeed ZeRO-3", "deepspeed", "zero3"},
};

}  // namespace

void add_settings_of_trainer_message(std::string_view line,
                                     std::map<std::string, std::string>& settings) {
  for (const auto& [text, key, value] : kTrainerMessages)
    // A script may print a switch that is off, as in "Gradient checkpointing enabled: False".
    if (const auto rest = text_after(line, text); rest && !text_after(rest->substr(0, 8), "False"))
      settings[key] = value;
  // DeepSpeedCPUAdam implies optimizer offload. It is logged before the ZeRO stage is known, so the
  // offload is recorded under a separate key.
  if (text_after(line, "Basic Optimizer = DeepSpeedCPUAdam")) settings[kLoggedOffloadKey] = "true";
  if (text_after(line, "Found linear modules: ")) settings["lora_target_modules"] = "all-linear";
}

}  // namespace stepcast
