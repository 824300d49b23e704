#include "sim/apps/interop/importers/logs/logged_configuration.h"

#include <algorithm>

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/apps/interop/importers/logs/unsloth_banner.h"
#include "sim/apps/interop/settings/settings.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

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

void reject_damage(const TrainingLog& log, std::optional<Problem> damage) {
  if (!damage) return;
  damage->file = log.file;
  throw Error(ErrorKind::kInput, {std::move(*damage)});
}

/// Adds to `settings` the options that were inferred from log messages, such as the precision and
/// the ZeRO stage. Existing entries of `settings` take precedence.
void add_announced(const TrainingLog& log, std::map<std::string, std::string>& settings) {
  const bool has_precision = settings.contains("bf16") || settings.contains("fp16");
  const bool offloads = log.trainer_settings.contains(kLoggedOffloadKey);
  for (const auto& [key, value] : log.trainer_settings) {
    if (key == kLoggedOffloadKey || (has_precision && is_one_of(key, {"bf16", "fp16"})) ||
        (key == "deepspeed" && settings.contains("fsdp")))
      continue;
    settings.emplace(key, key == "deepspeed" && offloads ? value + "_offload" : value);
  }
}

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

std::string_view format_of_configuration(const TrainingLog& log, bool has_model) {
  reject_rl_log(log);
  if (log.megatron_arguments || !log.megatron_command.empty()) return "megatron-lm";
  reject_damage(log, log.broken_configuration);
  if (!log.torchtitan_config.empty()) return "torchtitan";
  const bool has_batch = !log.trainer_arguments.empty() ||
                         (log.stated(RunFact::kGlobalBatch) > 0 && !log.has_stray_arguments);
  if (log.format == LogFormat::kTrainer && has_batch &&
      (has_model || !log.model.config.empty() || log.trainer_arguments.contains(kUnslothKey)))
    return kTrainerLogFormat;
  const auto advice = [&](const std::string& lack, const std::string& file) {
    return "is a log of " + lack + "; run `stepcast import auto " + file + " --log " + log.file +
           "`, or pass `--measured FILE+" + log.file + "`, where FILE is the run's ";
  };
  std::string message;
  if (log.format == LogFormat::kMegatron)
    message = advice("Megatron-LM or Megatron Bridge without the table of arguments", "FILE") +
              "launch script, its run_config.yaml, or the log of rank 0";
  else if (log.format == LogFormat::kTorchtitan)
    message = advice("torchtitan without its configuration", "FILE") +
              "TOML file, its script from stepcast, or the JSON that its option save_config_file "
              "writes. `--measured` also takes the run's scenario as FILE";
  else
    message =
        advice("the Hugging Face Trainer, which does not describe the model", "FILE") +
        "YAML of axolotl, LLaMA-Factory or TRL, its adapter_config.json, or its Accelerate "
        "file" +
        (!has_batch ? "" : ". If it trains all weights, adding --model and --seq-len is enough");
  throw Error(ErrorKind::kUsage, {{.file = log.file, .message = message}});
}

bool overrides_configuration(const TrainingLog& log,
                             const std::map<std::string, std::string>& settings,
                             const FrameworkOptions& options) {
  if (log.megatron_arguments || !log.megatron_command.empty()) {
    // Megatron-LM logs every argument except the tokenizer's vocabulary size. A vocabulary size
    // from the user therefore only completes the log, whereas any other flag overrides the logged
    // configuration.
    return !options.model.empty() || std::ranges::any_of(settings, [](const auto& setting) {
      return setting.first.find('-') != std::string::npos &&
             !is_listed(setting.first, "*vocab-size *vocab_size");
    });
  }
  std::map<std::string, std::string> logged = log.trainer_arguments;
  // Messages state settings too. The user may complete their ZeRO stage with a file or with
  // offload, and correct their precision, which can be a guess.
  for (const auto& [key, value] : log.trainer_settings) {
    const std::string given = settings.contains(key) ? lower_case(settings.at(key)) : "";
    if (is_listed(given, "true false zero1 zero2 zero3") && !is_listed(key, "bf16 fp16"))
      logged.emplace(key, value);
  }
  if (log.shows_checkpointing) logged["gradient_checkpointing"] = "true";
  if (!log.torchtitan_config.empty()) {
    const FlagList config = read_settings(log.torchtitan_config, log.file, {});
    for (const Flag& flag : config.all())
      logged[flag.name] = flag.values.size() == 1 ? flag.values[0] : "";
  }
  return std::ranges::any_of(settings, [&](const auto& setting) {
    const auto found = logged.find(setting.first);
    // If the user overrides a setting that the log does not mention, that counts as changing the
    // logged run only if the log has torchtitan's complete configuration. The Hugging Face Trainer
    // logs only some of its settings.
    if (found == logged.end()) return !log.torchtitan_config.empty() && !log.is_config_inferred;
    return lower_case(found->second) != lower_case(setting.second);
  });
}

void complete_from_trainer_log(const TrainingLog& log, std::span<const RunFile> files,
                               std::map<std::string, std::string>& settings,
                               FrameworkOptions& options) {
  const auto has_file = [&](std::initializer_list<std::string_view> formats) {
    return std::ranges::any_of(
        files, [&](const RunFile& file) { return is_one_of(file.format, formats); });
  };
  if (options.num_gpus == 0 && !has_file({"accelerate", "torchtune"})) {
    reject_damage(log, log.broken_batch_sizes);
    options.num_gpus = log.stated(RunFact::kDataParallel);
  }
  options.logged_samples = log.samples;
  options.logged_work = log.work;
  // Enable activation checkpointing if the log shows it, even if no argument requests it. A script
  // can enable it in code, as PEFT does for a quantized model.
  if (log.shows_checkpointing && has_file({kCustomProgramFormat, "trl", "peft", kTrainerLogFormat}))
    settings.emplace("gradient_checkpointing", "true");
  if (log.trainer_arguments.contains(kUnslothKey) && has_file({kCustomProgramFormat, "trl"}))
    settings.emplace(kUnslothKey, "true");
  if (has_file({"axolotl", "llama-factory", "ms-swift", "trl", "torchtune"})) return;
  if (log.trainer_settings.contains("trainer"))
    settings.emplace("trainer", log.trainer_settings.at("trainer"));
  const bool has_arguments = std::ranges::any_of(files, [](const RunFile& file) {
    return file.format == kCustomProgramFormat &&
           config_of(file, {}).has("per_device_train_batch_size");
  });
  if (has_arguments) return;
  reject_damage(log, log.broken_configuration);
  for (const auto& [name, value] : log.trainer_arguments)
    // Skip bf16=False and fp16=False if there is an Accelerate config, whose mixed precision still
    // applies.
    if (value != "False" || !is_one_of(name, {"bf16", "fp16"}) || !has_file({"accelerate"}))
      settings.emplace(name, is_one_of(value, {"True", "False"}) ? lower_case(value) : value);
  if (files.size() == 1 && files.front().format == kTrainerLogFormat) add_announced(log, settings);
  if (log.has_preference_rewards) settings.emplace("trainer", "dpo");
  if (log.epochs > 0)
    settings.emplace("num_train_epochs", number_text(log.epochs, 6));
  else if (log.total_steps > 0 && options.samples == 0 && options.lengths.empty())
    settings.emplace("max_steps", std::to_string(log.total_steps));
  const std::int64_t micro_batch = log.stated(RunFact::kMicroBatch);
  if (micro_batch == 0) return;
  settings.emplace("per_device_train_batch_size", std::to_string(micro_batch));
  const std::int64_t stated = log.stated(RunFact::kDataParallel);
  const std::int64_t replicas = stated > 0 ? stated : options.num_gpus;
  const std::int64_t microbatches = log.stated(RunFact::kGlobalBatch) / micro_batch;
  if (replicas > 0 && microbatches >= replicas)
    settings.emplace("gradient_accumulation_steps", std::to_string(microbatches / replicas));
}

}  // namespace stepcast
