// Reads the YAML of TRL's SFT and DPO scripts. The defaults are those of SFTConfig, DPOConfig and
// ModelConfig.
#include <filesystem>

#include "sim/apps/interop/importers/fine_tuning/base_model.h"
#include "sim/apps/interop/importers/fine_tuning/custom_program.h"
#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/apps/interop/importers/fine_tuning/lora_targets.h"
#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/importers/fine_tuning/sharding.h"
#include "sim/apps/interop/importers/fine_tuning/trainer.h"

namespace stepcast {
namespace {

constexpr ValueRow<Batching> kPackingStrategies[] = {
    {"bfd ffd bfd_split bfd-requeue", Batching::kPacked}, {"wrapped", Batching::kConcatenated}};
constexpr ValueRow<Loss> kSftLosses[] = {{"chunked_nll", Loss::kChunkedNll},
                                         {"nll dft", Loss::kPlain}};

/// Reads the file of Accelerate that accelerate_config names, unless --with has given one, and
/// applies the settings that TRL passes on to Accelerate.
void read_named_launcher(Config& config, FineTune& tune) {
  constexpr const char* kKey = "accelerate_config";
  // A flag of the user's own program may have such a name and another meaning.
  const auto is_passed_on = [](const Flag& flag) {
    return is_listed(flag.name, kTrlLauncherKeys) && flag.written_as.empty();
  };
  const bool is_named = config.is_used(kKey);
  if (!tune.launcher && (is_named || std::ranges::any_of(config.all(), is_passed_on))) {
    const auto file = tune.files.read(config.word(kKey), config.file(), tune.run.assumed);
    if (!file) config.require_one_of(kKey, "single_gpu multi_gpu fsdp1 fsdp2 zero1 zero2 zero3");
    config.raise_problems();
    const std::string text =
        file ? file->text : accelerate_text_of_name(config.word(kKey, "multi_gpu"));
    tune.launcher = config_of({"accelerate", file ? file->path : config.file(), text}, {});
  }
  for (const Flag& flag : config.all())
    if (is_passed_on(flag) && config.has(flag.name))
      tune.launcher->add({.name = flag.name, .values = flag.values});
}

/// Returns "sft" or "dpo", the TRL trainer for which the config was written. TRL has no key for
/// this, so it is guessed from the other keys and the file name. The user can override the guess
/// with --set trainer=....
std::string trl_trainer(Config& config, FineTune& tune) {
  if (config.has("trainer")) return stated_trainer(config);
  const auto has_any = [&](std::string_view keys) { return config.has(config.first_of(keys)); };
  const std::filesystem::path path = config.file();
  const std::string folder = path.parent_path().filename();
  // Also use the parent folder's name as a hint, because Hugging Face's alignment handbook keeps
  // its configs in folders named after the training method.
  const std::string file =
      (is_listed(folder, "dpo orpo kto") ? folder + "/" : "") + path.filename().string();
  std::string trainer = has_any("beta precompute_ref_log_probs max_prompt_length") ||
                                is_listed(config.word("loss_type", "nll"), kDpoLosses)
                            ? "dpo"
                            : "sft";
  // The keys alone are ambiguous: ORPO and CPO use a subset of DPO's keys, and a short config may
  // have no method-specific key. So also look for the training method in the file name and in
  // output_dir, unless both the keys and the file name indicate SFT.
  const bool is_named_sft = trainer == "sft" && std::ranges::count(words_of_name(file), "sft") > 0;
  const std::string names = is_named_sft ? file : file + " " + config.word("output_dir");
  if (trainer == "dpo" || !has_any("packing dataset_text_field max_seq_length assistant_only_loss"))
    for (const std::string& word : words_of_name(names)) {
      if (word == "dpo") trainer = word;
      if (!is_listed(word, "orpo cpo simpo kto grpo ppo rloo onlinedpo xpo gkd reward")) continue;
      config.refuse("trainer",
                    ": the name of the file or of its output_dir says " + word +
                        (is_listed(word, kRlMethods) ? "; " + std::string(kRlIsNotModeled)
                                                     : ", which is not supported") +
                        "; if the run is SFT or DPO, add --set "
                        "trainer=sft or --set trainer=dpo",
                    /*unsupported=*/true, {"--set"});
      break;
    }
  tune.assume("trl_trainer",
              "the script is TRL's " + trainer +
                  ".py; --set trainer=" + (trainer == "dpo" ? "sft" : "dpo") + " selects the other",
              {{"trainer", trainer}}, "--set");
  return trainer;
}

void read_trl_adapters(Config& config, FineTune& tune) {
  read_bitsandbytes_keys(config, tune);
  // TRL's own scripts ignore lora_r without use_peft. Assume LoRA anyway if the model is quantized
  // or the config has keys that TRL does not accept, because the config must then belong to a
  // custom script.
  const bool is_implied =
      config.has("lora_r") &&
      (!tune.quantized_by.empty() ||
       config.peek("lora_rank target_modules max_seq_len train_file data_path"));
  if (!config.has("use_peft") && config.has("lora_r"))
    tune.assume("use_peft",
                is_implied ? "the program trains adapters, although the file lacks use_peft"
                           : "all weights are trained: TRL ignores lora_r without use_peft; for "
                             "LoRA add --set use_peft=true",
                {{"use_peft", is_implied ? "true" : "false"}}, "--set");
  if (!config.on("use_peft", is_implied)) return;
  config.require_one_of("lora_task_type", "causal_lm");
  Adapters& adapters = tune.adapters;
  adapters.rank = config.count("lora_r");
  adapters.alpha = config.number("lora_alpha");
  adapters.dropout = config.number("lora_dropout");
  // TRL casts the adapters of a bitsandbytes model to bf16, as the QLoRA paper does.
  if (!tune.quantized_by.empty() && adapters.base_weights != BaseWeights::kGptqInt4)
    adapters.dtype = StateDtype::kBf16;
  read_lora_targets(config, "lora_target_modules", tune);
  read_modules_to_save(config, "lora_modules_to_save", tune);
}

void read_trl_dtype(Config& config, FineTune& tune) {
  const std::string key =
      config.first_of("dtype torch_dtype model_init_kwargs.dtype model_init_kwargs.torch_dtype");
  config.require_one_of(key, "auto default bfloat16 float16 float32");
  const std::string dtype =
      config.word(key, config.is_null(key) ? kDefaultDtype : config.default_of("dtype"));
  tune.loads_16_bits = loads_16_bits(dtype, tune);
  if (tune.loads_16_bits && is_listed(dtype, "auto default"))
    tune.assume("weights_dtype", "the checkpoint's dtype has 16 bits", {{"bits", "16"}}, "--set");
  tune.adapters.upcast_frozen = !tune.loads_16_bits && tune.has_adapters();
  if (!config.has(key) && !tune.loads_16_bits)
    tune.assume("weights_dtype",
                "TRL loads the weights in fp32; --set dtype=bfloat16 halves their memory",
                {{"bits", "32"}}, "--set");
}

/// Sets the dtypes around bitsandbytes' matrices. The sharding in `tune` must already be set.
void read_quantized_dtypes(Config& config, bool is_dpo, FineTune& tune) {
  const BaseWeights format = tune.adapters.base_weights;
  if (tune.quantized_by.empty() || format == BaseWeights::kGptqInt4 ||
      tune.distribution != Distribution::kDdp)
    return;
  // TRL takes the compute dtype from the dtype in which it loads the model.
  const std::string compute = config.word("bnb_4bit_compute_dtype", tune.loads_16_bits ? "" : "32");
  if (format != BaseWeights::kInt8 && compute.ends_with("32"))
    tune.set_switch("fp32_dequantization", true);
  // Earlier trainers call PEFT's prepare_model_for_kbit_training().
  if (!tune.releases.has(is_dpo ? Change::kTrlDpoRewritten : Change::kTrlKeepsDtype))
    tune.adapters.upcast_frozen = true;
}

/// Returns whether SDPA gets the samples of a microbatch as one row, with a mask between them.
/// Before Transformers 4.53 it builds no such mask, and attends across the samples.
bool masks_joined_samples(Config& config, const FineTune& tune) {
  const Batching batching = tune.lengths.batching;
  const Flag* const flash = config.peek("flash_attn use_flash_att*");
  return (batching == Batching::kPacked || batching == Batching::kPaddingFree) &&
         config.word("attn_implementation", "sdpa") == "sdpa" &&
         (flash == nullptr || has_neutral_value(*flash, "false no off 0 sdpa")) &&
         tune.run.plan.cp == 1 && tune.run.stack != "unsloth" &&
         tune.releases.has(Change::kPackedMask);
}

/// Returns the limit of a sample's tokens, or 0 if there is none.
std::int64_t longest_sample(Config& config, bool is_dpo) {
  const std::int64_t limit =
      config.count("max_seq_length", config.is_null("max_length") ? 0 : config.count("max_length"));
  if (!is_dpo || config.number("max_prompt_length", 0) <= 0 ||
      config.number("max_completion_length", 0) <= 0)
    return limit;
  const std::int64_t both = config.size("max_prompt_length") + config.size("max_completion_length");
  return limit == 0 ? both : std::min(limit, both);
}

/// Adds a note that lists the TRL 1.7 defaults assumed for keys that the config omits. Older TRL
/// versions and custom scripts have different defaults for these keys.
void assume_recent_defaults(Config& config, bool is_dpo, FineTune& tune) {
  std::string defaults;
  const auto add = [&](const std::string& key, bool applies, const char* remark = "") {
    if (applies && !config.has(key))
      defaults += (defaults.empty() ? "" : ", ") + key + "=" + config.default_of(key) + remark;
  };
  add("gradient_checkpointing", !config.is_null("gradient_checkpointing"));
  add("bf16", !config.on("fp16"));
  add("loss_type", !is_dpo && !config.on("use_liger_kernel") && !config.on("use_liger"),
      " (nll before 1.7)");
  if (!defaults.empty())
    tune.assume("trl_defaults",
                "the defaults of " + config.defaults->release + " apply: " + defaults +
                    "; --versions gives an older release, and --set another script's values",
                {{"defaults", defaults}}, "--set");
}

}  // namespace

void read_trl(Config& config, FineTune& tune) {
  add_trl_names(config);
  tune.classify_keys(config, key_tables("trl"));
  const bool is_dpo = trl_trainer(config, tune) == "dpo";
  const Releases& releases = tune.releases;
  const bool is_old = !releases.has(Change::kTrlBf16);
  if (!releases.note()) assume_recent_defaults(config, is_dpo, tune);
  read_base_model(config, "model_name_or_path", config.word("model_name_or_path"), tune);
  read_trl_adapters(config, tune);
  read_trl_dtype(config, tune);
  Training& training = tune.run.training;
  training.seq_len = longest_sample(config, is_dpo);
  if (config.on("use_unsloth")) use_unsloth(config.on("use_unsloth_gc"), tune);
  tune.data_files = config.words("dataset_name");
  if (config.on("padding_free") && is_dpo && releases.has(Change::kTrlDpoRewritten))
    tune.assume("padded_pairs",
                "the pairs are padded, because TRL 1.7's DPO trainer turns padding_free off");
  else if (config.on("padding_free"))
    tune.lengths.batching = Batching::kPaddingFree;
  if (config.on("packing") && is_listed(config.word("packing_strategy"), "bfd_split bfd-requeue"))
    tune.lengths.too_long = TooLong::kSplit;
  const bool is_handbook =
      is_old && !is_dpo && !config.has("packing") && config.has_below("dataset_mixer.");
  if (is_handbook)
    tune.assume("packed_samples",
                "the samples are packed, as by the alignment handbook's run_sft.py, which reads "
                "dataset_mixer; --set packing=false changes that",
                {{"setting", "packing"}}, "--set");
  if (config.on("packing", is_handbook))
    tune.lengths.batching =
        config.choice("packing_strategy", kPackingStrategies,
                      is_old ? "wrapped" : config.default_of("packing_strategy"));
  tune.run.plan.replicas.offload_activations |= config.on("activation_offloading");
  if (!is_dpo)
    training.loss =
        config.choice("loss_type", kSftLosses,
                      releases.has(Change::kChunkedNll) ? config.default_of("loss_type") : "nll");
  if (!is_dpo && releases.has(Change::kTrlFusedHead)) training.loss = Loss::kChunkedNll;
  read_named_launcher(config, tune);
  read_trainer_arguments(
      config, {.checkpoints = releases.has(Change::kTrlCheckpointing), .bf16 = !is_old}, tune);
  read_quantized_dtypes(config, is_dpo, tune);
  tune.evaluation_logits &= !is_dpo && !releases.has(Change::kTrlDpoRewritten);
  if (training.loss == Loss::kChunkedNll && releases.is_stated_before(Change::kChunkedNll) &&
      tune.uses_fsdp(2) && tune.run.plan.replicas.reshard_after_forward && tune.num_gpus() > 1)
    config.refuse("loss_type",
                  " = chunked_nll is not supported before TRL 1.7 with FSDP2's "
                  "reshard_after_forward: each chunk gathers the output matrix again, which makes "
                  "a step up to 50 % longer (huggingface/trl pull request 6077); upgrade TRL, or "
                  "use nll");
  // Under ZeRO-3, the trainers leave adapters in the model's dtype, and force reentrant
  // checkpoints.
  if (tune.uses_zero_3() && tune.has_adapters()) {
    if (tune.precision && size_of(*tune.precision) == 2) tune.adapters.dtype = StateDtype::kBf16;
    if (tune.run.plan.recompute != Recompute::kNone && releases.has(Change::kTrlDpoRewritten))
      tune.set_switch("checkpoint_early_stop", false);
  }
  if (masks_joined_samples(config, tune)) tune.set_switch("dense_document_mask", true);
  if (!is_dpo) return;
  config.require_one_of("loss_type", kDpoLosses);
  use_dpo(
      {.beta = config.number("beta"),
       .is_precomputed = config.on("precompute_ref_log_probs"),
       .has_own_reference = config.on("force_use_ref_model") || names_reference_model(config, tune),
       .disables_dropout = config.on_unless_null("disable_dropout"),
       .is_chunked = config.on("use_liger_loss") || releases.has(Change::kTrlFusedHead) ||
                     (config.on("use_liger_kernel") && releases.has(Change::kTrlKeepsDtype))},
      tune);
}

}  // namespace stepcast
