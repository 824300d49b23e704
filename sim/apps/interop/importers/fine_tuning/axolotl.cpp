// Reads an axolotl configuration. The defaults are those of axolotl/utils/schemas.
#include "sim/apps/interop/importers/fine_tuning/base_model.h"
#include "sim/apps/interop/importers/fine_tuning/lora_targets.h"
#include "sim/apps/interop/importers/fine_tuning/trainer.h"

namespace stepcast {
namespace {

constexpr std::string_view kAxolotlPlugins =
    "*.ligerplugin *.cutcrossentropyplugin *.kernelsplugin *.swanlabplugin *.lmevalplugin "
    "*.expertparallelplugin";

constexpr ValueRow<TooLong> kExcessLengths[] = {{"drop raise", TooLong::kDrop},
                                                {"truncate", TooLong::kCut}};
constexpr ValueRow<std::int64_t> kQatBits[] = {{"none", 0}, {"int4", 4}, {"int8", 8}};

/// Returns whether the configuration sets load_in_4bit, but Axolotl ignores it.
bool ignores_4_bits(Config& config, const FineTune& tune) {
  return config.on("load_in_4bit") && config.word("adapter") == "lora" &&
         tune.releases.has(Change::kAxolotlQuantizesByAdapter);
}

void read_axolotl_quantization(Config& config, FineTune& tune) {
  const bool in_4_bits = config.on("load_in_4bit"), in_8_bits = config.on("load_in_8bit");
  if (config.on("gptq")) tune.quantize(BaseWeights::kGptqInt4, "gptq");
  if (tune.quantized_by.empty() && in_4_bits && !ignores_4_bits(config, tune)) {
    tune.quantize(config.on_or_default("bnb_config_kwargs.bnb_4bit_use_double_quant")
                      ? BaseWeights::kNf4Double
                      : BaseWeights::kNf4,
                  "load_in_4bit");
    if (config.word("bnb_config_kwargs.bnb_4bit_compute_dtype").ends_with("32"))
      tune.set_switch("fp32_dequantization", true);
  }
  if (tune.quantized_by.empty() && in_8_bits) tune.quantize(BaseWeights::kInt8, "load_in_8bit");
  if (config.word("adapter") == "qlora" && !in_4_bits)
    config.refuse("adapter", "= \"qlora\" requires load_in_4bit: true", /*unsupported=*/false);
  if (!config.on("quantize_moe_experts")) return;
  if (!in_4_bits && !in_8_bits)
    config.refuse("quantize_moe_experts", "requires load_in_4bit or load_in_8bit",
                  /*unsupported=*/false);
  tune.adapters.quantized_experts = tune.run.model.experts.are_used() && !tune.quantized_by.empty();
}

void read_axolotl_targets(Config& config, FineTune& tune) {
  Adapters& adapters = tune.adapters;
  if (config.on("lora_target_linear")) {
    // Axolotl adapts all linear modules of the layers, and those in lora_target_modules.
    adapters.targets = {"all_linear"};
    for (const std::string& module : config.words("lora_target_modules"))
      if (module == "lm_head")
        adapters.targets.push_back(module);
      else if (module.ends_with("embed_tokens"))
        tune.leave_out("lora_target_modules: the adapter on embed_tokens");
  } else {
    if (config.has("lora_target_parameters")) adapters.targets.clear();
    read_lora_targets(config, "lora_target_modules", tune);
  }
  read_adapted_parameters(config, "lora_target_parameters", tune);
}

void read_axolotl_adapters(Config& config, FineTune& tune) {
  config.require_one_of("adapter", "lora qlora none");
  read_axolotl_quantization(config, tune);
  if (!config.is_used("adapter")) return;
  Adapters& adapters = tune.adapters;
  adapters.rank = config.size("lora_r");
  adapters.alpha = config.number("lora_alpha", 0);
  adapters.dropout = config.number("lora_dropout");
  // TRL's DPO trainer casts the adapters of a bitsandbytes model to bf16.
  const bool is_cast = config.is_used("rl") && is_listed(tune.quantized_by, "load_in_*");
  if (!config.on_or_default("peft_autocast_adapter_dtype") || is_cast)
    adapters.dtype = StateDtype::kBf16;
  read_modules_to_save(config, "lora_modules_to_save", tune);
  read_axolotl_targets(config, tune);
  if (config.is_used("lora_model_dir"))
    assume_saved_rank(config.word("lora_model_dir"), "lora_r", tune);
}

/// Returns whether attention is one of the two that Transformers has itself, SDPA and eager.
bool has_builtin_attention(Config& config) {
  if (config.has("attn_implementation"))
    return is_listed(config.word("attn_implementation"), "sdpa eager");
  return std::ranges::none_of(config.all(), [](const Flag& flag) {
    return is_listed(flag.name,
                     "flash_attention flex_attention xformers_attention sage_attention") &&
           !has_neutral_value(flag, KeyRow().neutral);
  });
}

void read_axolotl_batching(Config& config, FineTune& tune) {
  tune.run.training.seq_len = config.count("sequence_len");
  SequenceLengths& lengths = tune.lengths;
  lengths.too_long = config.choice("excess_length_strategy", kExcessLengths);
  if (config.on("pad_to_sequence_len") && !config.is_used("rl"))
    lengths.batching = Batching::kPaddedToMax;
  if (config.word("batch_flattening") == "auto"
          ? tune.run.plan.micro_batch_size > 1 && !has_builtin_attention(config)
          : config.on("batch_flattening"))
    lengths.batching = Batching::kPaddingFree;
  if (config.on("dpo_padding_free")) lengths.batching = Batching::kPaddingFree;
  const bool packs = config.on("sample_packing");
  if (packs) lengths.batching = Batching::kPacked;
  if (config.has("pretraining_dataset") || config.has_below("pretraining_dataset.")) {
    lengths.too_long = TooLong::kCut;
    tune.cuts_before_concatenating = !packs;
    if (packs ? !config.on_unless_null("pretrain_multipack_attn")
              : config.on("pretraining_sample_concatenation"))
      lengths.batching = Batching::kConcatenated;
  }
  // batch_size is the microbatch size times the accumulation steps. It decides only if their key is
  // empty, because a missing key has the default 1.
  if (config.has("batch_size") && config.is_null("gradient_accumulation_steps"))
    tune.run.microbatches =
        std::max<std::int64_t>(config.size("batch_size") / tune.run.plan.micro_batch_size, 1);
}

/// Collects the dataset paths in `tune.data_files`. If the run uses only a shard or slice of a
/// dataset, stores "" instead of the path, because counting the file's samples would overstate the
/// amount of training data.
void read_axolotl_data(Config& config, FineTune& tune) {
  tune.held_out = config.number("val_set_size", 0);
  if (tune.held_out > 0 || config.has_below("test_datasets."))
    tune.eval_batch_size = config.count("eval_batch_size", config.count("micro_batch_size", 1));
  std::vector<bool> splits;
  for (int i = 0; config.has("datasets." + std::to_string(i) + ".path"); ++i) {
    Config data = config.below("datasets." + std::to_string(i) + ".");
    const bool is_whole = !data.has("shards") && !config.has("dataset_shard_num") &&
                          data.word("split").find('[') == std::string::npos;
    for (const std::string& file : data.words(data.first_of("data_files path")))
      tune.data_files.push_back(is_whole ? file : "");
    splits.push_back(data.word("type") == "completion");
  }
  const auto num_split = std::ranges::count(splits, true);
  if (num_split > 0 && num_split == std::ssize(splits))
    tune.lengths.too_long = TooLong::kSplit;
  else if (num_split > 0)
    tune.leave_out("type: completion splits long texts into sequences");
  const Batching batching = tune.lengths.batching;
  if ((batching == Batching::kPadded || batching == Batching::kPaddingFree) &&
      !config.is_used("rl"))
    leave_out_as(kSmallOmission, tune.run.left_out,
                 "axolotl pads each microbatch to a multiple of 64 tokens");
}

/// Returns whether Axolotl's check_auto_enable_lora_kernels() turns its fused LoRA kernels on. The
/// sharding in `tune` must already be set.
bool enables_lora_kernels(Config& config, const FineTune& tune) {
  return !config.is_used("rl") && !config.on("load_in_8bit") && !config.on("trust_remote_code") &&
         !(tune.uses_fsdp(1) && tune.num_gpus() > 1) &&
         tune.releases.has(tune.adapters.dropout > 0 ? Change::kAxolotlKernelDropout
                                                     : Change::kAxolotlLoraKernels);
}

void read_axolotl_lora_kernels(Config& config, FineTune& tune) {
  constexpr const char* kKernels[] = {"lora_mlp_kernel", "lora_qkv_kernel", "lora_o_kernel"};
  const auto num_on = std::ranges::count_if(kKernels, [&](auto key) { return config.on(key); });
  const bool is_stated = config.peek("lora_*_kernel") != nullptr;
  if (!tune.has_adapters()) return;
  if (num_on > 0 && num_on < std::ssize(kKernels))
    tune.leave_out("the time and memory that only some of the fused LoRA kernels save");
  if (is_stated ? num_on < std::ssize(kKernels) : !enables_lora_kernels(config, tune)) return;
  tune.run.traits.emplace_back("fused_adapters", true);
  if (!is_stated)
    tune.assume("fused_lora_kernels",
                "the adapters use axolotl's fused kernels, as they do by default; for an old "
                "version add --set lora_mlp_kernel=false",
                {{"setting", "lora_mlp_kernel"}}, "--set");
}

void read_axolotl_precision(Config& config, FineTune& tune) {
  const bool fp16 = config.on("fp16") || config.on("float16");
  const bool is_auto = config.word("bf16", "auto") == "auto" && !config.is_null("bf16");
  if (fp16 || config.on("load_in_8bit")) tune.precision = Dtype::kFp16;
  if (config.on("bfloat16") || (is_auto ? !fp16 : config.on("bf16"))) tune.precision = Dtype::kBf16;
  tune.loads_16_bits = tune.precision.has_value();
  // The releases without FSDP1 reject its keys.
  const bool has_fsdp1 = !tune.releases.has(Change::kAxolotlFsdp2) ||
                         config.peek("fsdp fsdp_config.*sharding_strategy");
  tune.fsdp_version = has_fsdp1 ? config.count("fsdp_version", 1) : config.count("fsdp_version");
}

bool has_plugin(Config& config, std::string_view name) {
  return std::ranges::any_of(config.words("plugins"),
                             [&](const std::string& plugin) { return plugin.ends_with(name); });
}

bool cuts_cross_entropy(Config& config) {
  return has_plugin(config, "CutCrossEntropyPlugin") && config.on_unless_null("cut_cross_entropy");
}

/// Reads the kernels of Liger's plugin, each of which is off unless its key is set.
void read_axolotl_liger(Config& config, FineTune& tune) {
  const Loss unchunked = config.on("liger_cross_entropy") ? Loss::kFused : Loss::kPlain;
  use_liger_kernels(config.on("liger_fused_linear_cross_entropy") ? Loss::kChunked : unchunked,
                    tune);
  const bool fuses_mlp = config.on(config.first_of("liger_glu_activation liger_swiglu"));
  const bool fuses_norms = config.on("liger_rms_norm");
  if (!fuses_mlp && !fuses_norms)
    tune.run.stack = "transformers";
  else if (!fuses_mlp || !fuses_norms || !config.on("liger_rope"))
    tune.leave_out("the time and memory of those of Liger's kernels that are not switched on");
}

void read_axolotl_kernels(Config& config, FineTune& tune) {
  config.require_one_of("plugins", kAxolotlPlugins);
  std::optional<Loss>& loss = tune.run.training.loss;
  if (has_plugin(config, "LigerPlugin")) read_axolotl_liger(config, tune);
  if (config.on("flash_attn_cross_entropy") || config.on("chunked_cross_entropy"))
    loss = Loss::kFused;
  if (cuts_cross_entropy(config)) loss = Loss::kChunked;
  // EAFT takes the labels from the batch, so that the model returns all logits.
  if (config.on("use_eaft")) loss = Loss::kPlain;
  if (config.on("eager_attention") && !config.has("attn_implementation"))
    tune.run.choices.emplace_back("attention", "unfused");
  read_experts_implementation(config, "experts_implementation", tune);
}

/// Gives packed sequences a dense mask under SDPA, unless its variable-length kernel applies.
void read_axolotl_document_mask(Config& config, FineTune& tune) {
  const std::string attention = config.word("attn_implementation");
  if (tune.lengths.batching == Batching::kPacked && tune.run.plan.cp == 1 &&
      has_builtin_attention(config) && attention != "eager" && !config.on("eager_attention") &&
      !config.on("sdpa_varlen", attention == "sdpa" || config.on("sdp_attention")))
    tune.set_switch("dense_document_mask", true);
}

/// Accounts for the weights that Axolotl's loader leaves in fp32. It casts norms and embeddings to
/// fp32, and with load_in_4bit or load_in_8bit all unquantized weights. It casts only the norms and
/// embeddings back, and without adapters only for the kernels that need it. The sharding in `tune`
/// must already be set.
void read_axolotl_fp32_weights(Config& config, FineTune& tune) {
  const bool is_unquantized = tune.quantized_by.empty() && ignores_4_bits(config, tune);
  if (is_unquantized)
    tune.assume("unquantized_base",
                "the model is not quantized, because Axolotl applies load_in_4bit only with "
                "adapter: qlora",
                {{"setting", "adapter"}}, "--set");
  // Axolotl requires a DeepSpeed before 0.19, whose ZeRO-3 casts the adapters to 16 bits.
  if (tune.uses_zero_3() && tune.loads_16_bits &&
      !tune.options.versions.contains(Package::kDeepspeed))
    tune.adapters.dtype = StateDtype::kBf16;
  if (tune.distribution == Distribution::kFsdp || tune.run.plan.zero_stage == 3 ||
      !tune.loads_16_bits)
    return;
  const bool is_ddp = tune.distribution == Distribution::kDdp;
  if (is_ddp && !tune.has_adapters() && has_builtin_attention(config) &&
      !cuts_cross_entropy(config))
    tune.leave_out(
        "the memory of training the embedding and the head in fp32, as Axolotl does with SDPA or "
        "eager attention");
  const bool has_unquantized_experts = tune.run.model.experts.are_used() &&
                                       tune.releases.has(Change::kTransformers5) &&
                                       is_listed(tune.quantized_by, "load_in_*");
  if (config.on("quantize_moe_experts") || !(is_unquantized || has_unquantized_experts)) return;
  if (!is_ddp)
    return tune.leave_out(
        "loading the model, whose unquantized weights are on the GPU in fp32 until DeepSpeed casts "
        "them; they then take twice their predicted memory");
  tune.adapters.upcast_frozen = true;
  if (has_unquantized_experts)
    tune.assume("fp32_experts",
                "the experts are not quantized, and PEFT casts them to fp32; "
                "quantize_moe_experts: true quantizes them",
                {{"setting", "quantize_moe_experts"}}, "--set");
}

void read_axolotl_parallelism(Config& config, FineTune& tune) {
  FrameworkRun& run = tune.run;
  Plan& plan = run.plan;
  // Accelerate checkpoints a layer's submodules, and Axolotl the layer around them. The inner
  // checkpoint of attention holds its keyword arguments, which the outer one cannot discard.
  if (tune.fsdp_version == 2 && plan.recompute == Recompute::kFull)
    tune.leave_out(
        "activation_checkpointing: Axolotl saves twice the predicted activations of each layer, "
        "and recomputes attention twice; gradient_checkpointing in its place does neither");
  if (config.is_used("gradient_checkpointing")) {
    plan.recompute = Recompute::kFull;
    const bool is_reentrant =
        !config.is_used("rl") && config.word("activation_offloading") != "hidden_states";
    // To offload without adapters, Axolotl wraps the layers in PyTorch's non-reentrant checkpoint.
    const bool is_wrapped = config.is_used("activation_offloading") && !tune.has_adapters() &&
                            config.word("activation_offloading") != "hidden_states";
    if (config.on("gradient_checkpointing_kwargs.use_reentrant", is_reentrant) && !is_wrapped)
      tune.set_switch("checkpoint_early_stop", false);
  }
  plan.replicas.offload_activations =
      config.is_used("activation_offloading") ||
      config.word("gradient_checkpointing").starts_with("offload") ||
      config.word("gradient_checkpointing") == "unsloth";
  plan.tp = config.count("tensor_parallel_size", plan.tp);
  plan.experts.ranks = config.count("expert_parallel_size", 1);
  const std::string cp_key = config.first_of("context_parallel_size sequence_parallel_degree");
  plan.cp = config.count(cp_key, plan.cp);
  const std::string ring =
      config.word("ring_attn_func",
                  tune.lengths.batching == Batching::kPacked ? "varlen_llama3" : "batch_ring");
  if (config.has(cp_key) && plan.cp > 1 && ring != "varlen_llama3")
    plan.cp_exchange = ContextExchange::kRing;
  run.shard_groups = config.count("dp_replicate_size", run.shard_groups);
  if (config.count("dp_shard_size", 1) > 1 && tune.distribution == Distribution::kDdp)
    config.refuse("dp_shard_size", "requires fsdp_config; add it, or remove the key",
                  /*unsupported=*/false);
  if (config.has("dp_shard_size"))
    run.num_gpus =
        config.size("dp_shard_size") * run.shard_groups * plan.tp * plan.cp * plan.experts.ranks;
  if (const std::int64_t workers = config.count("ray_num_workers", 1); config.on("use_ray"))
    run.num_gpus = workers;
}

}  // namespace

void read_axolotl(Config& config, FineTune& tune) {
  reject_rl(config, "rl");
  tune.classify_keys(config, key_tables("axolotl"));
  config.require_one_of("rl", "dpo ipo none false");
  config.require_one_of("gradient_checkpointing", "true false 1 none offload offload_disk unsloth");
  config.require_one_of("activation_offloading", "true false 1 none legacy disk hidden_states");
  config.require_one_of("ring_attn_func", "varlen_llama3 batch_ring batch_zigzag batch_stripe");
  config.require_one_of("dpo_loss_type", kDpoLosses);
  read_base_model(config, "base_model", config.word("base_model"), tune);
  read_axolotl_adapters(config, tune);
  read_axolotl_precision(config, tune);
  read_axolotl_kernels(config, tune);
  tune.has_axolotl_fsdp = true;
  read_trainer_arguments(config,
                         {.micro_batch_key = "micro_batch_size",
                          .epochs_key = "num_epochs",
                          .optimizer_key = "optimizer",
                          .reads_checkpointing_and_bf16 = false,
                          .compiles_by_backend = false},
                         tune);
  read_axolotl_batching(config, tune);
  read_axolotl_data(config, tune);
  read_axolotl_parallelism(config, tune);
  read_axolotl_lora_kernels(config, tune);
  read_axolotl_document_mask(config, tune);
  read_axolotl_fp32_weights(config, tune);
  if (config.is_used("rl"))
    use_dpo({.beta = config.number(config.first_of("rl_beta dpo_beta trl.beta"), 0.1),
             .is_precomputed = config.on("precompute_ref_log_probs"),
             .has_own_reference = config.on("rl_adapter_ref_model"),
             .is_chunked = config.on("dpo_use_liger_kernel")},
            tune);
  if (config.has_below("qat."))
    tune.smaller_weights.rounding = {
        .weight_bits = config.choice("qat.weight_dtype", kQatBits),
        .group = config.count("qat.group_size"),
        .activation_bits = config.choice("qat.activation_dtype", kQatBits)};
}

}  // namespace stepcast
