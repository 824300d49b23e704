#include "sim/apps/interop/importers/trainer_runs/output_folder.h"

#include <filesystem>
#include <numeric>

#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/importers/fine_tuning/trainer.h"
#include "sim/apps/interop/importers/logs/rl_signs.h"
#include "sim/apps/interop/importers/recognise.h"
#include "sim/apps/interop/importers/trainer_runs/pickled_arguments.h"
#include "sim/apps/interop/settings/settings.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr const char* kWandbMetadata = "wandb-metadata.json";

/// Reads the config.yaml of Weights & Biases, which wraps each setting as {value: ...}.
Config wandb_settings(const std::string& file) {
  if (file.empty()) return Config(FlagList(file, {}));
  const FlagList written = read_settings(read_text_file(file, kMaxRunFileBytes), file, {});
  std::vector<Flag> flags;
  for (Flag flag : written.all()) {
    const std::size_t at = (flag.name + ".").find(".value.");
    if (at == std::string::npos) continue;
    flag.name.erase(at, std::string_view(".value").size());
    flags.push_back(std::move(flag));
  }
  FlagList settings(file, std::move(flags));
  for (const std::string& name : written.empty_settings)
    if (name.ends_with(".value")) settings.empty_settings.insert(name.substr(0, name.rfind('.')));
  return Config(std::move(settings));
}

std::int64_t recorded_count(const FlagList& settings, std::string_view keys) {
  const Flag* const flag = settings.peek(keys);
  return flag && flag->values.size() == 1 ? number_of<std::uint16_t>(flag->values[0]).value_or(0)
                                          : 0;
}

/// The saved Trainer arguments that affect a training step. The importer selects these and ignores
/// the rest, which are numerous and differ between versions.
constexpr std::string_view kSavedStepArguments =
    "per_device_train_batch_size gradient_accumulation_steps bf16 fp16 tf32 gradient_checkpointing "
    "optim use_liger_kernel use_liger torch_compile num_train_epochs max_steps max_length "
    "max_seq_length model_max_length packing packing_strategy group_by_length overwrite_output_dir "
    "accelerator_config.split_batches accelerator_config.*.sync_each_batch label_smoothing_factor "
    "gradient_checkpointing_kwargs.* liger_kernel_config.* torch_compile_backend fp8 "
    "ddp_bucket_cap_mb pad_to_multiple_of torch_empty_cache_steps full_determinism";
constexpr std::string_view kSavedTrlArguments =
    "padding_free activation_offloading loss_type beta precompute_ref_log_probs disable_dropout "
    "model_init_kwargs.*dtype model_init_kwargs.attn_implementation use_liger_loss "
    "force_use_ref_model max_prompt_length max_completion_length reference_free";
/// The key prefixes under which the saved Trainer arguments hold the DeepSpeed configuration. The
/// first two have its "auto" values resolved.
constexpr std::string_view kSavedDeepspeedPrefixes[] = {
    "hf_deepspeed_config.config.", "deepspeed_plugin.hf_ds_config.config.", "deepspeed."};
constexpr std::pair<const char*, const char*> kTrlNamesOfPeftKeys[] = {
    {"base_model_name_or_path", "model_name_or_path"},
    {"r", "lora_r"},
    {"bias", "bias"},
    {"lora_bias", "lora_bias"},
    {"ensure_weight_tying", "ensure_weight_tying"},
    {"lora_alpha", "lora_alpha"},
    {"lora_dropout", "lora_dropout"},
    {"target_modules", "lora_target_modules"},
    {"modules_to_save", "lora_modules_to_save"}};
/// The keys that together identify a class of TRL's arguments. The first matching row applies.
constexpr std::pair<const char*, const char*> kClassesOfSavedKeys[] = {
    {"precompute_ref_log_probs", "DPOConfig"},
    {"packing lmbda seq_kd", "GKDConfig"},
    {"packing", "SFTConfig"},
    {"beta cpo_alpha", "CPOConfig"},
    {"beta generate_during_eval", "ORPOConfig"}};

void add_saved(RunFile& file, std::string key, std::string value) {
  file.arguments.push_back({.name = std::move(key), .values = {std::move(value)}});
}

void add_saved_sharding(Config& saved, RunFile& file) {
  // Axolotl, whose arguments have sample_packing, applies a key that the Trainer itself ignores.
  if (const std::string key = "fsdp_config.offload_params";
      saved.has("sample_packing") && saved.is_used(key))
    saved.add_derived("fsdp_config.cpu_offload", key, {"true"});
  if (saved.is_used("fsdp"))
    for (const Flag& flag : saved.all())
      if (is_listed(flag.name, "fsdp fsdp_config.*")) file.arguments.push_back(flag);
  for (const std::string degree : {"tp", "cp", "sp"})
    if (const std::string key = "parallelism_config." + degree + "_size"; saved.count(key, 1) > 1)
      add_saved(file, key, saved.word(key));
  for (const std::string_view prefix : kSavedDeepspeedPrefixes) {
    if (!saved.has_below(prefix)) continue;
    for (const Flag& flag : saved.all())
      if (flag.name.starts_with(prefix))
        file.arguments.push_back(
            {.name = "deepspeed." + flag.name.substr(prefix.size()), .values = flag.values});
    return;
  }
}

/// Copies the relevant Trainer arguments from `saved` to `file`. Returns the number of training
/// processes, or 0 if it was not saved.
std::int64_t add_saved_arguments(Config saved, RunFile& file) {
  const std::string name = lower_case(saved.word("class"));
  const bool is_trl = is_one_of(name, {"sftconfig", "dpoconfig"});
  file.path = saved.file();
  // Reject a run that has RL-only arguments. Argument classes named after an RL method, such as
  // GRPOConfig, are skipped here, because they are rejected later through the "trainer" setting.
  if (const Flag* const sign = saved.peek(kRlArguments);
      sign != nullptr && !is_trl && !is_listed(name, "*grpoconfig *ppoconfig *rlooconfig"))
    reject_rl_log({.file = saved.file(), .rl_sign = "the argument " + sign->name});
  if (is_trl) file.format = "trl";
  if (is_listed(
          name,
          "*sftconfig *dpoconfig *grpoconfig *ppoconfig *rlooconfig *ktoconfig "
          "*orpoconfig *cpoconfig *simpoconfig *bcoconfig *prmconfig *gkdconfig *rewardconfig")) {
    const std::string trainer = name.substr(0, name.rfind("config"));
    add_saved(file, "trainer", trainer.substr(trainer.starts_with("axolotl") ? 7 : 0));
  }
  // Older TRL versions do not save loss_type or dtype, so default to the behavior of those
  // versions. Saved values are appended below and take precedence.
  if (name == "sftconfig") add_saved(file, "loss_type", "nll");
  if (is_trl && !saved.has("model_init_kwargs.dtype") &&
      !saved.has("model_init_kwargs.torch_dtype"))
    file.arguments.push_back({.name = "dtype", .values = {"auto"}, .written_as = kGuessedDtype});
  for (const Flag& flag : saved.all())
    if (is_listed(flag.name, kSavedStepArguments) ||
        (is_trl && is_listed(flag.name, kSavedTrlArguments)))
      file.arguments.push_back(flag);
  if (saved.is_null("max_length") && !saved.has("max_seq_length"))
    file.arguments.push_back({.name = "max_length"});
  if (saved.word("train_sampling_strategy") == "group_by_length")
    add_saved(file, "train_sampling_strategy", "group_by_length");
  if (saved.on("sample_packing")) {
    add_saved(file, "packing", "true");
    add_saved(file, "packing_strategy", "bfd");
  }
  add_saved_sharding(saved, file);
  return saved.count("distributed_state.num_processes", 0);
}

void add_saved_adapters(Config peft, RunFile& file) {
  peft.require_one_of("peft_type", "lora");
  peft.require_one_of("task_type", "causal_lm");
  peft.reject_keys(key_tables("peft").rejected);
  peft.raise_problems();
  add_saved(file, "use_peft", "true");
  for (const auto& [from, to] : kTrlNamesOfPeftKeys)
    if (const Flag* const flag = peft.find(from))
      file.arguments.push_back({.name = to, .values = flag->values, .written_as = from});
}

/// Adds the model `name` with the dtype in its configuration, `model`, because weights are saved in
/// the dtype in which they were trained.
void add_saved_model(const std::string& name, Config model, RunFile& file) {
  add_saved(file, "model_name_or_path", name);
  if (const std::string key = model.first_of("dtype torch_dtype"); model.has(key))
    add_saved(file, "dtype", model.word(key));
}

/// Adds typical Trainer arguments to `file` when training_args.bin is missing, and records them as
/// assumptions in `run`. The batch sizes in `log` are added later, by complete_from_trainer_log().
void assume_usual_arguments(const TrainingLog* log, const Topology& topology, RunFile& file,
                            DescribedRun& run) {
  const std::string precision = topology.device.peak_bf16 > FlopsPerSec{} ? "bf16" : "fp16";
  add_saved(file, precision, "true");
  run.lacks_arguments = true;
  const std::int64_t micro = log ? log->stated(RunFact::kMicroBatch) : 0,
                     global = log ? log->stated(RunFact::kGlobalBatch) : 0;
  if (micro == 0) add_saved(file, "per_device_train_batch_size", "1");
  run.assumed.push_back(assumption_note(
      "trainer_defaults",
      std::string("the folder has no training_args.bin; --set changes any argument of the Trainer, "
                  "such as " +
                  precision + "=true gradient_checkpointing=false optim=adamw_torch_fused") +
          (micro > 0 ? "" : " per_device_train_batch_size=1") +
          (global > 0 ? "" : " gradient_accumulation_steps=1"),
      {}, "--set"));
  if (micro == 0)
    run.guessed.push_back(
        {.key = "per_device_train_batch_size", .advice = "--set per_device_train_batch_size=N"});
  if (global == 0)
    run.guessed.push_back(
        {.key = "gradient_accumulation_steps", .advice = "--set gradient_accumulation_steps=N"});
  if (global == 0 || run.num_gpus > 0 || log->stated(RunFact::kDataParallel) > 0) return;
  run.num_gpus = std::gcd(global / micro, topology.node.gpus);
  if (run.num_gpus > 1) run.guessed.push_back({.key = "", .advice = "--gpus N"});
  run.assumed.push_back(assumption_note(kGpuCountCode,
                                        "the " + std::to_string(global) +
                                            " samples of a step are on " +
                                            counted(run.num_gpus, "GPU") + "; --gpus changes that",
                                        {{"num_gpus", std::to_string(run.num_gpus)}}, "--gpus"));
}

/// Reads the model from the config.yaml of Weights & Biases, which mixes the model's configuration
/// with the Trainer's arguments.
void add_wandb_model(Config& saved, RunFile& file) {
  add_saved_model(saved.word("_name_or_path"), saved, file);
  for (const std::string key : {"load_in_4bit", "load_in_8bit"})
    if (saved.on("quantization_config." + key)) add_saved(file, key, "true");
  if (saved.on("quantization_config.load_in_4bit") &&
      saved.on("quantization_config.bnb_4bit_use_double_quant"))
    add_saved(file, "use_bnb_nested_quant", "true");
  if (saved.has_below("peft_config.default."))
    add_saved_adapters(saved.below("peft_config.default."), file);
  else if (saved.on("quantization_config.load_in_4bit") ||
           saved.on("quantization_config.load_in_8bit") || saved.peek("peft_config*"))
    // A quantized model or a peft_config entry suggests LoRA adapters. Assume that they are used,
    // although older versions do not record their settings.
    add_saved(file, "use_peft", "true");
}

std::filesystem::path output_folder_of(const std::string& path) {
  std::error_code failed;
  return std::filesystem::is_directory(path, failed) ? std::filesystem::path(path)
                                                     : std::filesystem::path(path).parent_path();
}

bool is_fine_tuning_configuration(const std::string& file) {
  try {
    return is_one_of(format_of(read_text_file(file, kMaxRunFileBytes), file),
                     {"axolotl", "llama-factory", "ms-swift", "trl"});
  } catch (const Error&) {
    return false;
  }
}

/// Reads the base model and the fine-tuning method from the YAML header of the model card `file`.
CardModel read_card_model(const std::string& file) {
  const std::string text = read_text_file(file, kMaxRunFileBytes);
  const auto has_tag = [&](const std::string& tag) {
    return text_after(text, "\n- " + tag + "\n").has_value();
  };
  if (!has_tag("generated_from_trainer")) return {};
  const std::string_view rest = text_after(text, "\nbase_model: ").value_or("");
  return {.base_model = std::string(rest.substr(0, rest.find('\n'))),
          .trains_all_weights = has_tag("llama-factory") && has_tag("full")};
}

}  // namespace

std::string WandbRun::script() const {
  std::string text = "torchrun";
  for (const std::string& word : command) {
    text += " '";
    for (const char letter : word) text += letter == '\'' ? "'\\''" : std::string(1, letter);
    text += '\'';
  }
  return text + "\n";
}

std::string WandbRun::file(const char* name) const {
  const std::filesystem::path path = std::filesystem::path(folder) / name;
  std::error_code failed;
  return std::filesystem::is_regular_file(path, failed) ? path.string() : "";
}

std::string wandb_files_folder(const std::string& path) {
  const std::filesystem::path given(path);
  std::error_code failed;
  if (given.filename() == kWandbMetadata)
    return given.has_parent_path() ? given.parent_path().string() : ".";
  for (const std::filesystem::path& folder : {given, given / "files"})
    if (!path.empty() && std::filesystem::exists(folder / kWandbMetadata, failed)) return folder;
  return "";
}

WandbRun read_wandb_run(const std::string& folder) {
  const std::string path = std::filesystem::path(folder) / kWandbMetadata;
  const std::string text = read_text_file(path, kMaxRunFileBytes);
  FlagList metadata = read_settings(text, path, {});
  WandbRun run{.folder = folder,
               .command = {metadata.word("program", "train.py")},
               .gpu = metadata.word("gpu"),
               .config = wandb_settings("")};
  if (const auto arguments = parse_json(text, path).root().member("args"))
    for (const JsonValue& word : arguments->elements())
      run.command.push_back(word.as_string().value_or(word.excerpt()));
  run.config = wandb_settings(run.file("config.yaml"));
  run.num_gpus = recorded_count(run.config, "world_size");
  run.is_gpu_count_assumed = run.num_gpus == 0;
  if (run.is_gpu_count_assumed)
    run.num_gpus =
        recorded_count(metadata, "gpu_count") *
        std::max<std::int64_t>(recorded_count(metadata, "slurm.nnodes slurm.job_num_nodes"), 1);
  return run;
}

TrainingLog read_model_card(const std::string& file) {
  const std::string text = read_text_file(file, kMaxRunFileBytes);
  // Missing keys need defaults: the card omits num_devices if it is 1, and total_train_batch_size
  // if it equals train_batch_size.
  const auto listed = [&](const std::string& key, std::int64_t otherwise) {
    const std::int64_t count = count_after(text, "\n- " + key + ":", "\n");
    return count > 0 ? count : otherwise;
  };
  TrainingLog card{.file = file};
  if (text_after(text, "\n- generated_from_trainer\n"))
    for (const std::string& method : split_at(kRlMethods, " "))
      if (text_after(text, "\n- " + method + "\n")) card.rl_sign = "the model card's tag " + method;
  const std::int64_t micro_batch = listed("train_batch_size", 0);
  if (micro_batch == 0 || (!text_after(text, "hyperparameters were used") &&
                           !text_after(text, "# Training hyperparameters")))
    return card;
  const std::int64_t batch = listed("total_train_batch_size", micro_batch),
                     gpus = listed("num_devices", 1);
  if (batch % micro_batch != 0 || batch / micro_batch % gpus != 0) return card;
  card.format = LogFormat::kTrainer;
  card.state(RunFact::kMicroBatch, micro_batch, 0);
  card.state(RunFact::kGlobalBatch, batch, 0);
  card.state(RunFact::kDataParallel, gpus, 0);
  return card;
}

Config saved_settings(const std::string& path) {
  return Config(read_settings(read_text_file(path, kMaxRunFileBytes), path, {}));
}

bool is_trainer_output(const std::string& path) {
  std::error_code failed;
  return std::filesystem::is_directory(path, failed) ||
         (is_listed(path, "*trainer_state.json *training_args.bin *trainer_log.jsonl") &&
          std::filesystem::exists(path, failed));
}

std::string find_output_file(const std::string& path, const std::string& name) {
  namespace fs = std::filesystem;
  std::error_code failed;
  if (path.ends_with(name)) return path;
  const fs::path folder = output_folder_of(path);
  if (fs::is_regular_file(folder / name, failed)) return folder / name;
  std::pair<std::int64_t, std::string> last = {-1, ""};
  for (const auto& entry : fs::directory_iterator(folder.empty() ? "." : folder, failed)) {
    const std::string checkpoint = entry.path().filename();
    if (checkpoint.starts_with("checkpoint-") && fs::is_regular_file(entry.path() / name, failed))
      last = std::max(
          last, {number_of<std::int64_t>(checkpoint.substr(checkpoint.find('-') + 1)).value_or(0),
                 entry.path() / name});
  }
  if (!last.second.empty() || !fs::exists(folder / "trainer_state.json", failed) ||
      !is_listed(name, "adapter_config.json training_args.bin"))
    return last.second;
  std::vector<std::string> others;
  for (const auto& entry : fs::directory_iterator(folder.empty() ? "." : folder, failed))
    if (fs::is_regular_file(entry.path() / name, failed)) others.push_back(entry.path() / name);
  return others.size() == 1 ? others.front() : "";
}

std::string find_saved_configuration(const std::string& path) {
  const std::filesystem::path folder = output_folder_of(path);
  std::error_code failed;
  std::vector<std::string> found;
  for (const auto& entry :
       std::filesystem::directory_iterator(folder.empty() ? "." : folder, failed)) {
    const std::string name = entry.path().filename();
    if (!is_listed(name, "*.yaml *.yml") || !is_fine_tuning_configuration(folder / name)) continue;
    if (name == "training_args.yaml") return folder / name;
    found.push_back(folder / name);
  }
  return found.size() == 1 ? found.front() : "";
}

DescribedRun read_wandb_arguments(WandbRun wandb) {
  RunFile file{.format = std::string(kCustomProgramFormat), .path = "", .text = "{}"};
  std::vector<Flag> flags = wandb.config.all();
  // Weights & Biases does not record the class of the arguments, so infer it from TRL-specific
  // keys. The class matters because max_length is the training sequence length only in TRL;
  // elsewhere it limits text generation.
  const auto* const row = std::ranges::find_if(kClassesOfSavedKeys, [&](const auto& known) {
    return std::ranges::all_of(split_at(known.first, " "), [&](const std::string& key) {
      return wandb.config.peek(key) != nullptr;
    });
  });
  if (row != std::end(kClassesOfSavedKeys))
    flags.push_back({.name = "class", .values = {row->second}});
  std::erase_if(flags, [&](const Flag& flag) {
    return flag.name == "max_length" && (flag.values == std::vector<std::string>{"20"} ||
                                         !wandb.config.peek("packing precompute_ref_log_probs"));
  });
  FlagList saved(wandb.config.file(), std::move(flags));
  saved.empty_settings = wandb.config.empty_settings;
  add_saved_arguments(Config(std::move(saved)), file);
  if (wandb.config.is_used("deepspeed"))
    add_saved(file, "deepspeed", wandb.config.word("deepspeed"));
  add_wandb_model(wandb.config, file);
  return {.files = {std::move(file)}};
}

DescribedRun read_output_folder(const std::string& path, const TrainingLog* log,
                                std::int64_t num_gpus, const Topology& topology) {
  const std::string arguments = find_output_file(path, "training_args.bin"),
                    adapters = find_output_file(path, "adapter_config.json"),
                    model = find_output_file(path, "config.json");
  if (arguments.empty() && adapters.empty() && log == nullptr)
    throw Error(ErrorKind::kInput,
                {{.file = path,
                  .message = "is a folder without training_args.bin, trainer_state.json or "
                             "adapter_config.json; name the Trainer's output_dir, or a file"}});
  DescribedRun run{.num_gpus = num_gpus};
  RunFile file{.format = std::string(kCustomProgramFormat),
               .path = adapters.empty() ? path : adapters,
               .text = "{}"};
  if (log != nullptr && log->has_preference_rewards) add_saved(file, "trainer", "dpo");
  if (arguments.empty()) {
    assume_usual_arguments(log, topology, file, run);
  } else {
    Config saved(read_pickled_arguments(arguments));
    if (saved.whole("_n_gpu", 1) > 1)
      leave_out(run.assumed, "DataParallel: one process used " + saved.word("_n_gpu") +
                                 " GPUs, each with a separate microbatch");
    run.num_gpus = add_saved_arguments(std::move(saved), file);
  }
  if (!adapters.empty()) {
    add_saved_adapters(saved_settings(adapters), file);
    run.assumed.push_back(assumption_note(
        "unquantized_base",
        "the program does not quantize the base model, which the folder would not show; for QLoRA "
        "add --set load_in_4bit=true",
        {{"setting", "load_in_4bit"}}, "--set"));
  } else if (!model.empty()) {
    add_saved_model(std::filesystem::absolute(model).parent_path(), saved_settings(model), file);
  } else {
    const std::string readme = find_output_file(path, "README.md");
    const CardModel card = readme.empty() ? CardModel{} : read_card_model(readme);
    if (!card.base_model.empty()) add_saved(file, "model_name_or_path", card.base_model);
    if (!card.trains_all_weights) {
      run.assumed.push_back(assumption_note(
          "no_adapters", "all weights are trained, because there is no adapter_config.json"));
      run.guessed.push_back({.key = "use_peft", .advice = "--set use_peft=true|false"});
    }
  }
  if (!find_output_file(path, "trainer_log.jsonl").empty()) {
    add_saved(file, "gradient_checkpointing", "true");
    run.assumed.push_back(assumption_note(
        "default_recompute",
        "the run has gradient checkpointing, the default of LLaMA-Factory, which wrote "
        "trainer_log.jsonl"));
  }
  run.files.push_back(std::move(file));
  return run;
}

}  // namespace stepcast
