// Reads the arguments of `swift sft`, `swift pt` and `swift rlhf`. The defaults are those of
// ms-swift 4.5 (docs/source_en/Instruction/Command-line-parameters.md).
#include "sim/interop/importers/fine_tuning/base_model.h"
#include "sim/interop/importers/fine_tuning/image_settings.h"
#include "sim/interop/importers/fine_tuning/lora_targets.h"
#include "sim/interop/importers/fine_tuning/trainer.h"

namespace stepcast {
namespace {

constexpr ValueRow<TooLong> kSwiftTruncations[] = {
    {"delete", TooLong::kDrop}, {"left right", TooLong::kCut}, {"split", TooLong::kSplit}};

void read_swift_adapters(Config& config, FineTune& tune) {
  config.require_one_of("tuner_type", "lora full");
  config.require_one_of("tuner_backend", "peft unsloth");
  config.require_one_of("quant_method", "bnb");
  config.require_one_of("quant_bits", "4 8");
  const BaseWeights four_bits =
      config.on("bnb_4bit_use_double_quant", true) ? BaseWeights::kNf4Double : BaseWeights::kNf4;
  if (config.has("quant_method") && config.has("quant_bits") && tune.quantized_by.empty())
    tune.quantize(config.word("quant_bits") == "8" ? BaseWeights::kInt8 : four_bits, "quant_bits");
  if (config.word("tuner_backend") == "unsloth") tune.run.stack = "unsloth";
  if (config.word("tuner_type") == "full") return;
  Adapters& adapters = tune.adapters;
  adapters.rank = config.count("lora_rank", 8);
  adapters.alpha = config.number("lora_alpha", 32);
  adapters.dropout = config.number("lora_dropout", 0.05);
  if (config.word("lora_dtype") == "bfloat16") adapters.dtype = StateDtype::kBf16;
  adapters.targets = {"all_linear"};
  read_lora_targets(config, config.first_of("target_regex target_modules"), tune);
  read_modules_to_save(config, "modules_to_save", tune);
  if (config.is_used("adapters")) assume_saved_rank(config.word("adapters"), "lora_rank", tune);
}

void read_swift_data(Config& config, FineTune& tune) {
  const bool packs = config.on("packing");
  tune.run.training.seq_len =
      config.count(packs ? config.first_of("packing_length max_length") : "max_length", 0);
  tune.lengths.too_long = config.choice("truncation_strategy", kSwiftTruncations, "delete");
  if (config.on("padding_free")) tune.lengths.batching = Batching::kPaddingFree;
  if (packs) tune.lengths.batching = Batching::kPacked;
  tune.data_files = config.words("dataset");
  const double held_out = config.number("split_dataset_ratio", 0);
  if (!config.has("val_dataset")) tune.held_out = held_out;
}

/// Reads the maximum image size. For Qwen models, ms-swift takes it from the environment variable
/// IMAGE_MAX_TOKEN_NUM or MAX_PIXELS.
void read_swift_image_limit(Config& config, FineTune& tune) {
  const Model& model = tune.run.model;
  const std::string limit = config.first_of("ENV.IMAGE_MAX_TOKEN_NUM ENV.MAX_PIXELS");
  if (!model.vision && config.has(limit)) leave_out_images(limit.substr(limit.find('.') + 1), tune);
  if (!model.vision) return;
  if (config.has(limit)) tune.images.count = 1;
  tune.images.pixels = config.count("ENV.MAX_PIXELS", 0);
  if (!config.has("ENV.IMAGE_MAX_TOKEN_NUM")) return;
  Problems problems;
  const Model whole = with_images(model, {.count = 1}, problems);
  problems.raise_if_any();
  const ImageSize usual = image_size_of(whole);
  tune.images.pixels = config.size("ENV.IMAGE_MAX_TOKEN_NUM") * (usual.pixels / usual.tokens);
}

}  // namespace

void read_ms_swift(Config& config, FineTune& tune) {
  const KeyTables& keys = key_tables("ms_swift");
  config.add_current_names(keys.renamed);
  reject_rl(config, "rlhf_type");
  tune.classify_keys(config, keys);
  config.require_one_of("rlhf_type", "dpo");
  config.require_one_of("task_type", "causal_lm");
  config.require_one_of("fsdp", "fsdp2");
  read_base_model(config, "model", config.word("model"), tune);
  read_swift_adapters(config, tune);
  read_swift_data(config, tune);
  read_swift_image_limit(config, tune);
  if (config.has("ENV.NPROC_PER_NODE"))
    tune.run.num_gpus =
        config.gpus_of({config.size("ENV.NPROC_PER_NODE"), config.count("ENV.NNODES", 1)});

  config.require_one_of("torch_dtype", "bfloat16 float16 float32");
  const std::string dtype = config.word("torch_dtype", "bfloat16");
  if (!config.has("torch_dtype"))
    tune.assume("weights_dtype", "the checkpoint's dtype is bfloat16", {{"bits", "16"}}, "--set");
  tune.precision = dtype == "bfloat16" ? Dtype::kBf16 : Dtype::kFp16;
  tune.loads_16_bits = dtype != "float32";
  tune.adapters.upcast_frozen = !tune.loads_16_bits && tune.has_adapters();

  // Apply ms-swift's default for gradient_accumulation_steps: the smallest value that gives a
  // global batch of at least 16 sequences.
  const std::int64_t sequences = config.count("per_device_train_batch_size", 1) * tune.num_gpus();
  if (!config.has("gradient_accumulation_steps"))
    config.add({.name = "gradient_accumulation_steps",
                .values = {std::to_string((15 + sequences) / sequences)}});
  read_trainer_arguments(
      config, {.micro_batch_size = 1, .checkpoints = true, .freezes_vision_tower = true}, tune);
  Plan& plan = tune.run.plan;
  // FSDP implies full recomputation here, because ms-swift's built-in fsdp2.json enables activation
  // checkpointing.
  if (config.has("fsdp")) plan.recompute = Recompute::kFull;
  plan.cp = config.count("sequence_parallel_size", plan.cp);
  if (plan.cp > 1) plan.cp_exchange = ContextExchange::kUlysses;
  if (config.on("use_logits_to_keep", true) && !is_chunked(tune.run.training.loss))
    tune.leave_out(
        "use_logits_to_keep: ms-swift computes no logits for a prompt; the prediction has those of "
        "all tokens, and so overstates the memory");
  if (!config.has("rlhf_type")) return;
  config.require_one_of("loss_type", kDpoLosses);
  use_dpo({.beta = config.number("beta", 0.1), .has_own_reference = config.has("ref_model")}, tune);
}

}  // namespace stepcast
