#include "sim/apps/interop/importers/fine_tuning/trainer.h"

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"
#include "sim/apps/interop/importers/fine_tuning/image_settings.h"
#include "sim/apps/interop/importers/fine_tuning/sharding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

// Maps the optimizers of the Trainer and of axolotl to those that stepcast models.

struct ModeledOptimizer {
  std::string_view name;
  /// How the simulated optimizer differs from the real optimizer; empty if they match.
  std::string_view difference = {};
};

/// Maps framework optimizer names to the optimizers that stepcast simulates. Covers Transformers'
/// OptimizerNames (spelled as in configs and as in logs), axolotl's CustomSupportedOptimizers and
/// LLaMA-Factory's Adam-mini.
constexpr ValueRow<ModeledOptimizer> kTrainerOptimizers[] = {
    {"adamw_torch_fused adamw_torch adamw_hf adamw_apex_fused adamw_torch_xla "
     "adamw_torch_npu_fused paged_adamw_32bit paged_adamw",
     {"adamw"}},
    {"adamw_bnb_8bit adamw_bnb adamw_8bit paged_adamw_8bit adamw_torch_8bit ao_adamw_8bit "
     "ao_adamw_fp8",
     {"adam_8bit"}},
    {"adafactor", {"adafactor"}},
    {"muon", {"muon"}},
    {"sgd", {"sgd", "has a momentum buffer that the Trainer's SGD lacks"}},
    {"adopt_adamw schedule_free_adamw schedule_free_radam", {"adamw", "has as much state"}},
    {"adamw_anyprecision optimi_adamw stable_adamw",
     {"adamw", "has as many moments, but no buffer for Kahan summation"}},
    {"ademamix paged_ademamix_32bit paged_ademamix grokadamw",
     {"adamw", "has two of its three moments"}},
    {"ademamix_8bit paged_ademamix_8bit",
     {"adam_8bit", "has 2 bytes of state per trained parameter instead of 3"}},
    {"adamw_torch_4bit ao_adamw_4bit lion_8bit paged_lion_8bit rmsprop_bnb_8bit rmsprop_8bit "
     "flash_lion flash_sgd flash_sgdw",
     {"adam_8bit", "has 2 bytes of state per trained parameter instead of 1"}},
    {"flash_adam flash_adamw",
     {"adam_8bit", "has the same moments, but no compressed master weights"}},
    {"lion_32bit lion paged_lion_32bit paged_lion rmsprop rmsprop_bnb rmsprop_bnb_32bit "
     "rmsprop_32bit adagrad schedule_free_sgd came_pytorch adam_mini",
     {"sgd", "also has one number of state per trained parameter"}},
    {"dion", {"muon", "has as much state, but orthogonalizes whole matrices"}},
    {"sinkgd", {"adafactor", "also has almost no state for the layers' matrices"}},
    {"lomo adalomo",
     {"adafactor", "also has almost no state, but holds all gradients, which LOMO does not"}},
    {"galore_adafactor galore_adafactor_layerwise",
     {"adafactor", "lacks the memory and the time of the low-rank projections"}},
    {"galore_adamw* q_galore_adamw8bit apollo_adamw apollo_adamw_layerwise",
     {"adam_8bit",
      "has 2 bytes of state per trained parameter, where the low-rank state depends on the rank "
      "and is usually less; it holds all gradients, and lacks the time of the projections"}},
};

/// Keeps a trained embedding's moments in fp32, because the Trainer exempts them from bitsandbytes'
/// 8 bits. The sharded copies of FSDP and DeepSpeed do not inherit that exemption.
void exempt_embedding(FineTune& tune) {
  if (tune.distribution != Distribution::kDdp ||
      (tune.has_adapters() && std::ranges::count(tune.adapters.also_trained, "embedding") == 0))
    return;
  tune.run.training.formats.moments = StateDtype::kFp32;
}

/// Sets the run's optimizer from the value of `key`. Adds a note if stepcast approximates it with a
/// different optimizer. The LoRA adapters and the sharding in `tune` must already be set.
void read_trainer_optimizer(Config& config, std::string_view key, FineTune& tune) {
  const bool is_old_default =
      key == "optim" && !config.has(key) && !tune.releases.has(Change::kFusedAdamw);
  const std::string name =
      lower_case(config.word(key, is_old_default ? "adamw_torch" : config.default_of("optim")));
  const ModeledOptimizer modeled = config.choice(key, kTrainerOptimizers, name);
  Training& training = tune.run.training;
  training.optimizer = modeled.name;
  const bool is_cpu_adam = tune.distribution == Distribution::kDeepspeed &&
                           tune.run.plan.replicas.offload != Offload::kNone;
  // Accelerate has other CPU optimizers only for Adagrad and the 32-bit Lion
  // (map_pytorch_optim_to_deepspeed).
  const bool is_replaced = tune.forces_cpu_optimizer && training.optimizer != "adamw" &&
                           !is_listed(name, "adagrad lion lion_32bit");
  if (is_cpu_adam && (is_replaced || training.optimizer == "adam_8bit")) {
    training.optimizer = "adamw";
    return tune.assume("cpu_adam",
                       "DeepSpeed's CPU Adam, in fp32, replaces the offloaded optimizer " + name);
  }
  if (!modeled.difference.empty())
    tune.assume("approximated_optimizer",
                "the optimizer " + name + " is approximated by stepcast's " + training.optimizer +
                    ", which " + std::string(modeled.difference),
                {{"name", name}, {"optimizer", training.optimizer}});
  if (is_listed(name, "adamw_bnb* adamw_8bit paged_adamw_8bit")) exempt_embedding(tune);
  training.formats.paged_optimizer = name.starts_with("paged_") && !is_cpu_adam;
  // These optimizers come from bitsandbytes, which keeps their moments in fp32 regardless of the
  // dtype of the weights.
  if (training.optimizer == "adamw" && is_listed(name, "paged_* ademamix"))
    training.formats.moments = StateDtype::kFp32;
  if (name != "adamw_torch" || tune.has_adapters() || is_cpu_adam) return;
  tune.run.traits.emplace_back("foreach_optimizer", true);
  if (is_old_default)
    tune.assume("default_optimizer",
                "the optimizer is adamw_torch, the default before Transformers 4.55; "
                "--set optim=adamw_torch_fused needs less memory",
                {{"name", "adamw_torch"}}, "--set");
}

/// Maps each value of attn_implementation to whether it is unfused, that is, whether it writes the
/// attention scores to memory.
constexpr ValueRow<bool> kUnfusedAttention[] = {
    {"sdpa flash* flex_attention xformers kernels-community/*", false},
    {"eager", true},
};

void read_trainer_kernels(Config& config, const TrainerDialect& dialect, FineTune& tune) {
  if (config.on("use_liger_kernel") || config.on("use_liger")) {
    Config kernels = config.below("liger_kernel_config.");
    const Loss unchunked = kernels.on("cross_entropy") ? Loss::kFused : Loss::kPlain;
    use_liger_kernels(kernels.on("fused_linear_cross_entropy", true) ? Loss::kChunked : unchunked,
                      tune);
    if (!kernels.on("rms_norm", true) || !kernels.on("swiglu", true) || !kernels.on("rope", true))
      tune.leave_out("liger_kernel_config: the time and memory of the kernels that it turns off");
    tune.evaluation_logits = !tune.releases.has(Change::kLigerEvaluation);
    kernels.raise_problems();
  }
  if (config.choice("attn_implementation", kUnfusedAttention))
    tune.run.choices.emplace_back("attention", "unfused");
  const auto selects = [&](std::string_view keys, std::string_view values) {
    return std::ranges::any_of(split_at(keys, " "), [&](const std::string& key) {
      const Flag* const flag = config.peek(key);
      return flag != nullptr &&
             is_listed(flag->values.empty() ? "true" : lower_case(flag->values[0]), values);
    });
  };
  if (selects("attn_implementation flash_attn flash_attention use_flash_attn",
              "flash* kernels-community/* fa2 fa3 true"))
    tune.attention = AttentionApi::kFlash;
  // Like FlexAttention, xFormers skips the scores outside a window.
  if (selects("attn_implementation flex_attention xformers_attention", "flex* xformers true"))
    tune.attention = AttentionApi::kFlex;
  config.find(config.first_of("attn_implementation flash_attn flash_attention"));
  if (config.word("torch_compile") == "auto" || config.on("torch_compile") ||
      (dialect.compiles_by_backend &&
       (config.is_used("torch_compile_backend") || config.is_used("torch_compile_mode"))))
    read_compile_backend(config, "torch_compile_backend", tune);
  // The Trainer takes the labels from the batch to smooth them, so the model returns its logits.
  if (config.number("label_smoothing_factor", 0) > 0) tune.run.training.loss = Loss::kPlain;
}

/// Reads gradient_checkpointing_kwargs of a run with activation checkpointing.
void read_checkpointing_options(Config& config, FineTune& tune) {
  const std::string prefix = "gradient_checkpointing_kwargs.";
  Plan& plan = tune.run.plan;
  plan.recompute = Recompute::kFull;
  if (const std::int64_t layers = config.count(prefix + "every_n_layers", 1); layers > 1) {
    plan.recompute = Recompute::kEvery;
    plan.recompute_detail.layers = layers;
  }
  if (config.on(prefix + "offload")) plan.replicas.offload_activations = true;
  if (config.on(prefix + "use_reentrant")) tune.set_switch("checkpoint_early_stop", false);
}

void read_trainer_precision(Config& config, const TrainerDialect& dialect, FineTune& tune) {
  if (dialect.reads_checkpointing_and_bf16) {
    const bool fp16 = config.on("fp16");
    if (fp16 && config.on("bf16"))
      config.refuse("fp16", "= true is invalid together with bf16 = true; set one of them to false",
                    /*unsupported=*/false);
    if (fp16) tune.precision = Dtype::kFp16;
    if (config.on("bf16", dialect.bf16 && config.default_of("bf16") == "true" && !fp16))
      tune.precision = Dtype::kBf16;
  }
  if (!config.on("fp8")) return;
  tune.precision = Dtype::kFp8;
  tune.run.training.formats.recipe = ScaleRecipe::kCurrent;
}

/// Selects TF32 for a run that no file gives a lower precision. Accelerate also allows it for every
/// compiled model.
void read_tf32(Config& config, FineTune& tune) {
  const bool is_stated = config.word("tf32") != "auto" && config.on("tf32");
  if (tune.precision) return;
  const bool compiles =
      std::ranges::count(tune.run.switches, std::pair<std::string, bool>("compile", true)) > 0;
  if (is_stated ||
      (compiles &&
       load_topology(tune.options.topology, tune.library).device.peak(Dtype::kTf32).value() > 0))
    tune.precision = Dtype::kTf32;
}

/// Returns the per-device evaluation batch size, or 0 if the run does not evaluate or the size is
/// not a literal number. If the config omits the size, the framework's default batch size applies,
/// regardless of the configured training batch size.
std::int64_t eval_batch_size(const Config& config, const TrainerDialect& dialect) {
  const auto value = [&](std::string_view keys, const std::string& otherwise) {
    const Flag* const flag = config.peek(keys);
    return flag == nullptr || flag->values.empty() ? otherwise : lower_case(flag->values.front());
  };
  const auto is_on = [&](std::string_view key) {
    return config.peek(key) != nullptr && value(key, "true") == "true";
  };
  if (!is_listed(value("eval_strategy evaluation_strategy", "no"), "*steps *epoch") &&
      !is_on("do_eval") && !is_on("eval_on_start"))
    return 0;
  if (dialect.generates_without_labels && value("predict_with_generate", "false") == "true")
    return 0;
  return number_of<std::uint16_t>(
             value("per_device_eval_batch_size", config.default_of(dialect.micro_batch_key)))
      .value_or(0);
}

}  // namespace

void read_trainer_arguments(Config& config, const TrainerDialect& dialect, FineTune& tune) {
  FrameworkRun& run = tune.run;
  tune.classify_keys(config, key_tables("trainer"));
  if (run.stack.empty()) run.stack = "transformers";
  run.plan.micro_batch_size = config.count(dialect.micro_batch_key);
  run.microbatches = config.count("accelerator_config.gradient_accumulation_kwargs.num_steps",
                                  config.count("gradient_accumulation_steps"));
  run.epochs = config.number(dialect.epochs_key);
  if (config.number("max_steps", 0) > 0) tune.max_steps = config.size("max_steps");
  if (config.number("max_train_samples", 0) > 0) {
    tune.max_samples = config.size("max_train_samples");
    // A split for evaluation comes first, and usually shuffles the samples.
    if (tune.held_out == 0) tune.first_samples = tune.max_samples;
  }
  const std::string key = "gradient_checkpointing";
  if (dialect.reads_checkpointing_and_bf16 &&
      config.on_unless_null(key, dialect.checkpoints && config.default_of(key) == "true"))
    read_checkpointing_options(config, tune);
  tune.eval_batch_size = eval_batch_size(config, dialect);
  read_trainer_precision(config, dialect, tune);
  read_trainer_kernels(config, dialect, tune);
  read_image_settings(config, dialect.freezes_vision_tower, tune);
  if (!tune.releases.has(Change::kTransformers5) && !config.peek("fsdp_version"))
    tune.fsdp_version = 1;
  const std::pair batch(run.plan.micro_batch_size, run.microbatches);
  read_trainer_sharding(config, tune);
  if ((batch.first != run.plan.micro_batch_size && config.has(dialect.micro_batch_key)) ||
      (batch.second != run.microbatches && config.has("gradient_accumulation_steps")))
    tune.leave_out(
        "the Trainer's batch size, because DeepSpeed's file has another; write \"auto\" for "
        "train_micro_batch_size_per_gpu and gradient_accumulation_steps there");
  // Without autocast, the model computes in the dtype of its weights. A checkpoint is assumed to
  // be in bf16.
  if (const Flag* const dtype = config.peek("dtype torch_dtype model_init_kwargs.*dtype");
      dtype != nullptr && !dtype->values.empty() && tune.loads_16_bits && !tune.precision &&
      dtype->written_as != kGuessedDtype)
    tune.precision = dtype->values[0].starts_with('f') ? Dtype::kFp16 : Dtype::kBf16;
  read_tf32(config, tune);
  if (!tune.has_deepspeed_optimizer) read_trainer_optimizer(config, dialect.optimizer_key, tune);
  config.find(dialect.optimizer_key);
}

bool loads_16_bits(const std::string& dtype, const FineTune& tune) {
  return dtype == kDefaultDtype ? tune.releases.has(Change::kTransformers5)
                                : !dtype.ends_with("32");
}

void read_bitsandbytes_keys(Config& config, FineTune& tune) {
  const bool in_4_bits = config.on("load_in_4bit"), in_8_bits = config.on("load_in_8bit");
  if (tune.quantized_by.empty() && in_4_bits)
    tune.quantize(config.on("use_bnb_nested_quant") ? BaseWeights::kNf4Double : BaseWeights::kNf4,
                  "load_in_4bit");
  if (tune.quantized_by.empty() && in_8_bits) tune.quantize(BaseWeights::kInt8, "load_in_8bit");
}

void read_compile_backend(Config& config, std::string_view key, FineTune& tune) {
  constexpr ValueRow<bool> kFusesKernels[] = {{"inductor none", true},
                                              {"eager aot_eager no false", false}};
  if (config.choice(key, kFusesKernels, "inductor")) tune.set_switch("compile", true);
}

void reject_rl(Config& config, std::string_view key) {
  if (!is_listed(lower_case(config.word(key)), kRlMethods)) return;
  config.refuse(key,
                "= \"" + config.word(key) + "\" is not supported: " + std::string(kRlIsNotModeled));
  config.raise_problems();
}

void read_experts_implementation(Config& config, const std::string& key, FineTune& tune) {
  const std::string name = config.word(key, "grouped_mm");
  if (!tune.run.model.experts.are_used() || name == "grouped_mm") return;
  if (name == "eager") return tune.set_switch("grouped_gemm", false);
  if (name == "sonicmoe") return tune.run.choices.push_back({"experts", "sonic"});
  tune.leave_out(key + " = \"" + name + "\": the experts are predicted as grouped GEMMs");
}

void use_liger_kernels(Loss loss, FineTune& tune) {
  tune.run.stack = "transformers-liger";
  tune.evaluation_logits = true;
  tune.run.training.loss = loss;
  const bool trains_head =
      !tune.has_adapters() || std::ranges::count(tune.adapters.also_trained, "head") > 0;
  if (loss == Loss::kChunked && trains_head && tune.releases.has(Change::kLigerChunkGradient))
    tune.set_switch("fp32_chunk_gradient", true);
}

void use_unsloth(bool checkpoints, FineTune& tune) {
  tune.run.stack = "unsloth";
  if (!checkpoints) return;
  tune.run.plan.recompute = Recompute::kFull;
  tune.run.plan.replicas.offload_activations = true;
}

std::string stated_trainer(Config& config) {
  reject_rl(config, "trainer");
  config.require_one_of("trainer", "sft dpo");
  return lower_case(config.word("trainer"));
}

void use_dpo(const DpoSettings& settings, FineTune& tune) {
  Objective& objective = tune.objective;
  objective = {
      .kind = ObjectiveKind::kDpo, .reference = DpoReference::kCopy, .beta = settings.beta};
  if (tune.has_adapters() && !settings.has_own_reference)
    objective.reference = DpoReference::kAdaptersOff;
  if (settings.is_precomputed) objective.reference = DpoReference::kPrecomputed;
  // Replace a chunked cross entropy with the plain loss, because DPO trainers compute their loss
  // from the full logits, unless they have a chunked loss for DPO.
  std::optional<Loss>& loss = tune.run.training.loss;
  if (loss != Loss::kFused) loss = Loss::kPlain;
  if (settings.is_chunked) loss = Loss::kChunked;
  if (!settings.disables_dropout || tune.adapters.dropout == 0) return;
  tune.adapters.dropout = 0;
  tune.assume("no_lora_dropout",
              "the adapters have no dropout, because the DPO trainer switches all dropout off");
}

}  // namespace stepcast
