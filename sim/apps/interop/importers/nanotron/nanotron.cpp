// The setting names and default values in this file come from nanotron/config.
#include "sim/apps/interop/importers/nanotron/nanotron.h"

#include "sim/apps/interop/importers/config.h"
#include "sim/apps/interop/importers/megatron/layer_pattern.h"
#include "sim/apps/interop/importers/model_identity.h"
#include "sim/plan/schedules/schedules.h"

namespace stepcast {
namespace {

const KeyRow kNanotronEarlyModel[] = {
    {"model.hidden_size", "importing the early format (no model.model_config) without --model"},
};

/// The nanotron setting that each scenario field is imported from.
constexpr FieldSettings kNanotronSources[] = {
    {"plan.tp", "parallelism.tp"},
    {"plan.pp", "parallelism.pp"},
    {"plan.cp", "parallelism.context_parallel_size"},
    {"model.num_heads", "model.model_config.num_attention_heads"},
    {"model.num_kv_heads", "model.model_config.num_key_value_heads"},
    {"training.seq_len", "tokens.sequence_length"}};

constexpr ValueRow<Activation> kNanotronActivations[] = {
    {"silu swish", Activation::kSwiglu}, {"gelu*", Activation::kGelu}, {"relu", Activation::kRelu}};
constexpr ValueRow<ContextExchange> kNanotronAttention[] = {
    {"flash_attention_2 flex_attention sdpa llama3_ring_attention", ContextExchange::kAllGather},
    {"ring ring_flash_triton", ContextExchange::kRing}};
constexpr ValueRow<bool> kScattersSequence[] = {{"all_reduce", false}, {"reduce_scatter", true}};
/// The recomputation modes in configs from early 2024. "selective" changes nothing, because
/// FlashAttention already recomputes the scores.
constexpr ValueRow<bool> kRecomputesLayers[] = {{"none selective", false}, {"full", true}};
constexpr ValueRow<Dtype> kNanotronDtypes[] = {
    {"bfloat16", Dtype::kBf16}, {"float16", Dtype::kFp16}, {"float32", Dtype::kFp32}};
constexpr ValueRow<std::string_view> kNanotronOptimizers[] = {{"adamw", "adam"}, {"sgd", "sgd"}};

/// Reads a Llama or Qwen2 model from the keys below model.model_config.
void read_llama(Config& config, FrameworkRun& run) {
  config.reject_keys(key_tables("nanotron_model").rejected);
  config.raise_problems();
  Model& model = run.model;
  model.name = kUnnamedModel;
  model.num_layers = config.count("num_hidden_layers", 32);
  model.hidden_size = config.size("hidden_size");
  model.num_heads = config.count("num_attention_heads", 32);
  model.num_kv_heads = config.count("num_key_value_heads", model.num_heads);
  model.head_dim = model.hidden_size / model.num_heads;
  model.ffn_hidden_size = config.count("intermediate_size", 11008);
  model.vocab_size = config.count("vocab_size", 32000);
  model.gated_mlp = true;
  model.activation = config.choice("hidden_act", kNanotronActivations, "silu");
  model.norm = Norm::kRmsNorm;
  model.norm_bias = model.linear_bias = false;
  // LlamaConfig has the key too, but only Qwen2's layers use it.
  model.qkv_bias = config.on("attention_bias") && !config.has("is_llama_config");
  model.position_embedding = PositionEmbedding::kRotary;
  model.tied_embeddings = config.on("tie_word_embeddings");
  // The layers without RoPE have no window either.
  if (const std::int64_t window = config.whole("sliding_window_size", 0); window > 0)
    add_sliding_window(window, config.whole("no_rope_layer", 0), model);
  config.raise_problems();
  config.report_unread_keys({&key_tables("nanotron_model")}, run);
}

/// Returns stepcast's name of the pipeline schedule. nanotron's default, "afab", is GPipe.
std::string_view read_nanotron_schedule(Config& config) {
  constexpr std::string_view kKey = "parallelism.pp_engine";
  const std::string engine = lower_case(config.word(kKey, "afab"));
  std::string known;
  for (const Schedule& schedule : schedule_table()) {
    const std::string_view name = schedule.frameworks.nanotron;
    if (name.empty()) continue;
    if (name == engine) return schedule.name;
    known += (known.empty() ? "" : " ") + std::string(name);
  }
  config.reject_value(kKey, known);
  return "gpipe";
}

void read_nanotron_plan(Config& config, FrameworkRun& run) {
  Plan& plan = run.plan;
  plan.tp = config.count("parallelism.tp", 1);
  plan.pp = config.count("parallelism.pp", 1);
  plan.cp = config.count("parallelism.context_parallel_size", 1);
  plan.dp = config.size("parallelism.dp");
  run.num_gpus = config.gpus_of({plan.tp, plan.pp, plan.cp, plan.dp});
  plan.sequence_parallel =
      config.choice("parallelism.tp_mode", kScattersSequence, "all_reduce") && plan.tp > 1;
  if (!config.on("parallelism.tp_linear_async_communication") && plan.tp > 1)
    run.traits.emplace_back("tensor_overlap", false);
  if (!config.on("parallelism.tp_recompute_allgather", true) && plan.sequence_parallel)
    run.traits.emplace_back("gathered_inputs_kept", true);
  plan.schedule = read_nanotron_schedule(config);
  config.require_one_of("optimizer.zero_stage", "0 1");
  plan.zero_stage = config.whole("optimizer.zero_stage", 0);
  plan.micro_batch_size = config.size("tokens.micro_batch_size");
  plan.says_recompute = true;
  const bool old = config.choice("parallelism.recompute_granularity", kRecomputesLayers, "none");
  plan.recompute =
      config.on("parallelism.recompute_layer", old) ? Recompute::kFull : Recompute::kNone;
}

void read_nanotron_training(Config& config, FrameworkRun& run) {
  Training& training = run.training;
  training.seq_len = config.size("tokens.sequence_length");
  run.microbatches = config.size("tokens.batch_accumulation_per_replica");
  training.global_batch_size = 0;
  training.precision = config.choice("model.dtype", kNanotronDtypes, "bfloat16");
  training.optimizer =
      config.choice("optimizer.optimizer_factory.name", kNanotronOptimizers, "adamw");
  if (!config.on(
          config.first_of(
              "optimizer.optimizer_factory.torch_adam_is_fused optimizer.torch_adam_is_fused"),
          true))
    run.traits.emplace_back("foreach_optimizer", true);
  if (config.is_null("optimizer.clip_grad")) run.traits.emplace_back("grad_norm_clip", false);
  if (const std::int64_t divisor = config.count("model.make_vocab_size_divisible_by", 1);
      divisor > 1)
    run.integer_traits.emplace_back("vocab_divisor", divisor);
}

void read_nanotron_gradients(Config& config, std::int64_t num_gpus, FrameworkRun& run) {
  const std::string key = "optimizer.accumulate_grad_in_fp32";
  const bool in_fp32 = config.on(key, true);
  const Dtype precision = run.training.precision;
  // nanotron stores the master weights in its FP32 gradient accumulator, so a run without that
  // accumulator has no master weights.
  if (!in_fp32 && precision == Dtype::kBf16) run.training.formats.master_weights = false;
  if (!in_fp32 && precision == Dtype::kFp16)
    leave_out(run.left_out, key + ": gradients and optimizer state are counted in fp32");
  // DistributedDataParallel overlaps the reduction, but cannot serve the accumulator under ZeRO-1.
  Plan& plan = run.plan;
  if (num_gpus <= plan.tp * plan.pp || (in_fp32 && plan.zero_stage > 0)) return;
  plan.overlap_grad_reduce = true;
  // It measures its buckets in the weights' dtype, even if the gradients are reduced in fp32.
  const std::int64_t bytes = config.count("model.ddp_bucket_cap_mb", 25) << 20;
  plan.bucket_size = Bytes{in_fp32 ? bytes * 4 / size_of(precision) : bytes};
}

}  // namespace

FrameworkRun read_nanotron_run(FlagList& settings, const FrameworkOptions& options) {
  Config config(settings);
  config.reject_keys(key_tables("nanotron").rejected);
  FrameworkRun run;
  run.stack = "nanotron";
  run.shipped_model = options.model;
  Config model = config.below("model.model_config.");
  const ContextExchange exchange = model.choice("_attn_implementation", kNanotronAttention, "sdpa");
  if (options.model.empty()) {
    config.reject_keys(kNanotronEarlyModel);
    config.raise_problems();
    read_llama(model, run);
  }
  model.raise_problems();
  read_nanotron_plan(config, run);
  if (run.plan.cp > 1) run.plan.cp_exchange = exchange;
  read_nanotron_training(config, run);
  read_nanotron_gradients(config, options.num_gpus != 0 ? options.num_gpus : run.num_gpus, run);
  config.raise_problems();
  config.report_unread_keys({&key_tables("nanotron")}, run);
  config.name_sources(kNanotronSources, run);
  return run;
}

}  // namespace stepcast
