#include "sim/interop/frameworks/nanotron.h"

#include "sim/interop/frameworks/settings.h"

namespace stepcast {
namespace {

/// All of its models are Llama and its kin.
void read_llama(FlagList& settings, Model& model) {
  const auto size = [&](const char* name) {
    return settings.size("model.model_config." + std::string(name));
  };
  model.name = "imported";
  model.num_layers = size("num_hidden_layers");
  model.hidden_size = size("hidden_size");
  model.num_heads = size("num_attention_heads");
  model.num_kv_heads = settings.whole("model.model_config.num_key_value_heads", model.num_heads);
  model.head_dim = model.hidden_size / model.num_heads;
  model.ffn_hidden_size = size("intermediate_size");
  model.vocab_size = size("vocab_size");
  model.gated_mlp = true;
  model.activation = Activation::kSwiglu;
  model.norm = Norm::kRmsNorm;
  model.norm_bias = model.linear_bias = false;
  model.qkv_bias = is_on(settings, "model.model_config.attention_bias");
  model.position_embedding = PositionEmbedding::kRotary;
  model.tied_embeddings = is_on(settings, "model.model_config.tie_word_embeddings");
  if (const std::int64_t window = settings.whole("model.model_config.sliding_window_size", 0);
      window > 0)
    model.layer_runs.push_back({.num_heads = model.num_heads,
                                .num_kv_heads = model.num_kv_heads,
                                .ffn_hidden_size = model.ffn_hidden_size,
                                .window = window});
  if (is_on(settings, "model.model_config.is_starcoder2_config"))
    settings.refuse("model.model_config.is_starcoder2_config",
                    ": only Llama-like models are supported; name the model with --model");
  if (settings.whole("model.model_config.moe_config.num_experts", 1) > 1)
    settings.refuse("model.model_config.moe_config.num_experts",
                    ": MoE settings cannot be imported from this file; add the experts to the "
                    "scenario's model");
}

}  // namespace

FrameworkRun read_nanotron_run(FlagList& settings, const FrameworkOptions& options) {
  FrameworkRun run;
  run.stack = "nanotron";
  run.shipped_model = options.model;
  if (options.model.empty()) read_llama(settings, run.model);

  Plan& plan = run.plan;
  plan.tp = settings.whole("parallelism.tp", 1);
  plan.pp = settings.whole("parallelism.pp", 1);
  plan.cp = settings.whole("parallelism.context_parallel_size", 1);
  plan.dp = settings.size("parallelism.dp");
  run.num_gpus = plan.tp * plan.pp * plan.cp * plan.dp;
  plan.sequence_parallel =
      plan.tp > 1 && settings.word("parallelism.tp_mode", "ALL_REDUCE") == "REDUCE_SCATTER";
  // Without a word it runs all forward passes first.
  const std::string schedule = settings.word("parallelism.pp_engine", "afab");
  if (schedule != "1f1b" && schedule != "afab")
    settings.refuse("parallelism.pp_engine", "= \"" + schedule + "\"; known: 1f1b, afab");
  plan.schedule = schedule == "1f1b" ? "one_f_one_b" : "gpipe";
  plan.zero_stage = settings.whole("optimizer.zero_stage", 0);
  plan.micro_batch_size = settings.size("tokens.micro_batch_size");
  plan.says_recompute = true;
  // "SELECTIVE" of older files: attention alone, as FlashAttention does anyway.
  plan.recompute =
      is_on(settings, "parallelism.recompute_layer") ? Recompute::kFull : Recompute::kNone;

  run.training.seq_len = settings.size("tokens.sequence_length");
  run.microbatches = settings.size("tokens.batch_accumulation_per_replica");
  run.training.global_batch_size = 0;
  const std::string dtype = settings.word("model.dtype", "bfloat16");
  if (dtype == "bfloat16")
    run.training.precision = Dtype::kBf16;
  else if (dtype == "float16")
    run.training.precision = Dtype::kFp16;
  else if (dtype == "float32")
    run.training.precision = Dtype::kFp32;
  else
    settings.refuse("model.dtype", "= \"" + dtype + "\"; known: bfloat16, float16, float32");
  settings.raise_problems();
  return run;
}

}  // namespace stepcast
