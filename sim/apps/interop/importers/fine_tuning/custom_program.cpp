#include "sim/apps/interop/importers/fine_tuning/custom_program.h"

#include "sim/apps/interop/importers/fine_tuning/base_model.h"
#include "sim/apps/interop/importers/fine_tuning/lora_targets.h"
#include "sim/apps/interop/importers/fine_tuning/trainer.h"

namespace stepcast {
namespace {

constexpr ValueRow<Batching> kProgramPackings[] = {{"wrapped", Batching::kConcatenated},
                                                   {"bfd", Batching::kPacked}};

/// Reads config_name, with which Transformers' run_clm.py names a model to train from scratch. If
/// model_name_or_path names another model, the key stays unread and is reported as unknown, because
/// programs differ in which of the two they build.
void read_config_name(Config& config) {
  const Flag* const name = config.peek("config_name");
  const Flag* const checkpoint = config.peek("model_name_or_path");
  if (name != nullptr && (checkpoint == nullptr || checkpoint->values == name->values))
    config.add_derived("model_name_or_path", "config_name", name->values);
}

}  // namespace

void read_program_adapters(Config& config, FineTune& tune) {
  read_bitsandbytes_keys(config, tune);
  if (!config.on("use_peft")) return;
  Adapters& adapters = tune.adapters;
  adapters.rank = config.count("lora_r", 8);
  adapters.alpha = config.number("lora_alpha", 8);
  adapters.dropout = config.number("lora_dropout", 0);
  if (config.is_used("adapter_name_or_path"))
    assume_saved_rank(config.word("adapter_name_or_path"), "lora_r", tune);
  else if (!config.has("lora_r"))
    tune.assume("lora_rank",
                "the adapters have PEFT's default rank, 8; --set lora_r=N changes that",
                {{"rank", "8"}}, "--set");
  if (!config.has("lora_target_modules"))
    tune.assume(
        "lora_targets",
        "the adapters are on PEFT's default modules; --set lora_target_modules=all-linear changes "
        "that",
        {{"setting", "lora_target_modules"}}, "--set");
  read_lora_targets(config, "lora_target_modules", tune);
  read_modules_to_save(config, "lora_modules_to_save", tune);
}

void add_trl_names(Config& config) {
  const std::string source = config.first_of("max_source_length source_max_len max_input_length"),
                    target = config.first_of("max_target_length target_max_len max_output_length");
  if (config.has(source) && config.has(target))
    config.add_derived("max_length", source,
                       {std::to_string(config.size(source) + config.size(target))});
  config.add_current_names(key_tables("trl").renamed);
  read_config_name(config);
  if (config.has("full_finetune"))
    config.add_derived("use_peft", "full_finetune",
                       {config.on("full_finetune") ? "false" : "true"});
  if (const Flag* const saved = config.peek("*adapter_path *lora_path peft_path");
      saved != nullptr && config.is_used(saved->name) && !config.has("use_peft"))
    config.refuse(
        saved->name,
        ": the run may train these adapters further, or merge them; add --set "
        "use_peft=true with their lora_r and lora_target_modules, or --set use_peft=false",
        /*unsupported=*/false, {"--set"});
  const std::string bits = config.first_of("bits quantization_bit");
  if (!config.has(bits)) return;
  config.require_one_of(bits, "4 8 16 32");
  for (const std::string count : {"4", "8"})
    config.add_derived("load_in_" + count + "bit", bits,
                       {config.word(bits) == count ? "true" : "false"});
}

bool names_reference_model(const Config& config, FineTune& tune) {
  const Flag* const key = config.peek("ref_model_name* ref_model_path reference_model_*path");
  if (key == nullptr || has_neutral_value(*key, "none") || !tune.has_adapters()) return false;
  tune.assume("dpo_reference_model",
              "DPO's reference is a second model in memory, because " + key->name +
                  " names one; with --set " + key->name +
                  "=null it is the model without its adapters",
              {{"setting", key->name}}, "--set");
  return true;
}

void read_custom_program(Config& config, FineTune& tune) {
  add_trl_names(config);
  tune.classify_keys(config, key_tables("trl"));
  const bool is_dpo = stated_trainer(config) == "dpo";
  read_base_model(config, "model_name_or_path", config.word("model_name_or_path"), tune);
  read_program_adapters(config, tune);
  const std::string dtype = config.first_of("dtype torch_dtype");
  config.require_one_of(dtype, "auto default bfloat16 float16 float32 bf16 fp16 fp32");
  tune.loads_16_bits = loads_16_bits(config.word(dtype), tune);
  tune.adapters.upcast_frozen = !tune.loads_16_bits && tune.has_adapters();
  tune.run.training.seq_len = config.count(config.first_of("max_seq_length max_length"), 0);
  if (config.on("packing", config.has("block_size")))
    tune.lengths.batching = config.choice("packing_strategy", kProgramPackings, "wrapped");
  if (config.on("padding_free")) tune.lengths.batching = Batching::kPaddingFree;
  // data_packing is the packing option of Qwen-VL's training script.
  if (config.on("data_packing")) tune.lengths.batching = Batching::kPacked;
  tune.run.plan.replicas.offload_activations |= config.on("activation_offloading");
  tune.data_files = config.words("dataset_name");
  tune.held_out = config.number(config.first_of("val_size val_set_size val_ratio test_size"), 0);
  if (config.on("use_unsloth")) use_unsloth(config.on("use_unsloth_gc"), tune);
  read_trainer_arguments(config, {}, tune);
  const bool has_master_weights =
      tune.distribution == Distribution::kDeepspeed || tune.uses_fsdp(1);
  if (tune.loads_16_bits && is_listed(config.word(dtype, "auto"), "auto default") &&
      (tune.has_adapters() || !has_master_weights))
    tune.assume(
        "weights_dtype",
        "the program loads the model in 16 bits, as Transformers 5 does by default; for fp32, the "
        "default of Transformers 4, add --set dtype=float32",
        {{"bits", "16"}}, "--set");
  read_program_loss(config, is_dpo, tune);
}

void read_program_loss(Config& config, bool is_dpo, FineTune& tune) {
  if (!is_dpo) {
    // Any other loss_type is the program's own, and stays unknown.
    const Flag* const type = config.peek("loss_type");
    if (type == nullptr || !has_neutral_value(*type, "chunked_nll")) return;
    config.find("loss_type");
    tune.run.training.loss = tune.run.training.loss.value_or(Loss::kChunkedNll);
    return;
  }
  config.require_one_of("loss_type", kDpoLosses);
  use_dpo({.beta = config.number("beta", 0.1),
           .is_precomputed = config.on("precompute_ref_log_probs"),
           .has_own_reference =
               config.on("force_use_ref_model") || names_reference_model(config, tune)},
          tune);
}

}  // namespace stepcast
