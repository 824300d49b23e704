#include "sim/interop/frameworks/megatron/megatron_flags.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <string_view>
#include <utility>

#include "sim/base/file_pieces.h"
#include "sim/interop/frameworks/fine_tuning/megatron_adapters.h"
#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/megatron/argument_table.h"
#include "sim/interop/frameworks/megatron/megatron_experts.h"
#include "sim/interop/frameworks/megatron/megatron_memory.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

struct Vocabulary {
  std::string_view tokenizer;
  std::int64_t size;
};
/// Of tokenizers that have one vocabulary only.
constexpr std::array kVocabularies = {
    Vocabulary{"GPT2BPETokenizer", 50257},
    Vocabulary{"Llama2Tokenizer", 32000},
    Vocabulary{"BertWordPieceLowerCase", 30522},
};

/// What a run is made of so far, and the flags that say the rest.
struct Reading {
  FlagList& flags;
  FrameworkRun& run;
};

/// Returns the tokenizer that the flags name, or else the default of the program.
std::string tokenizer_of(FlagList& flags) {
  if (flags.word(kProgramFlag).ends_with("pretrain_bert.py"))
    return flags.word("--tokenizer-type", "BertWordPieceLowerCase");
  return flags.word("--tokenizer-type", flags.has("--merge-file") ? "GPT2BPETokenizer" : "");
}

void read_vocabulary(const Reading& in) {
  Model& model = in.run.model;
  const std::string tokenizer = tokenizer_of(in.flags);
  const std::int64_t said = in.flags.whole("--vocab-size", 0);
  // This tokenizer adds a token that ends documents, except in releases that can name that token.
  const bool names_eod = in.flags.has("--null-tokenizer-eod-id");
  const std::int64_t more = tokenizer == "NullTokenizer" && said != 0 && !names_eod ? 1 : 0;
  model.vocab_size =
      in.flags.whole("--padded-vocab-size", in.flags.whole("--pad-vocab-size-to", said + more));
  if (model.vocab_size != 0) return;
  const auto* const known = std::ranges::find(kVocabularies, tokenizer, &Vocabulary::tokenizer);
  if (known == kVocabularies.end()) {
    in.flags.refuse(
        "--vocab-size",
        in.flags.from_settings
            ? ": missing, and stepcast cannot read it from the tokenizer; add --set "
              "model.vocab_size=N"
            : ": missing, and stepcast cannot read it from the tokenizer; add --set vocab-size=N",
        /*unsupported=*/false);
    return;
  }
  model.vocab_size = known->size;
  in.run.assumed.push_back("a vocabulary of " + std::to_string(known->size) + " tokens, as " +
                           tokenizer + " has");
}

void read_positions(const Reading& in) {
  Model& model = in.run.model;
  const std::string kind = in.flags.word("--position-embedding-type", "learned_absolute");
  const std::int64_t rows = in.flags.whole("--max-position-embeddings", in.run.training.seq_len);
  if (kind == "rope" || kind == "rotary" || kind == "yarn" ||
      in.flags.has("--use-rotary-position-embeddings"))
    model.position_embedding = PositionEmbedding::kRotary;
  else if (kind == "alibi")
    model.position_embedding = PositionEmbedding::kAlibi;
  else if (kind == "none")
    model.position_embedding = PositionEmbedding::kNone;
  else if (kind == "learned_absolute" || kind == "absolute")
    model.max_positions = rows;
  else
    in.flags.refuse(
        "--position-embedding-type",
        "= " + kind + " is not modeled; known: learned_absolute, rope, yarn, alibi, none");
}

void read_mlp(const Reading& in) {
  Model& model = in.run.model;
  model.gated_mlp = in.flags.has("--swiglu");
  if (model.gated_mlp) model.activation = Activation::kSwiglu;
  if (in.flags.has("--squared-relu")) {
    model.activation = Activation::kRelu;
    in.run.assumed.push_back("squared ReLU takes the time of ReLU");
  }
  // Megatron-LM takes two thirds of it for a gated one, in steps of 64.
  const std::int64_t whole = 4 * model.hidden_size;
  model.ffn_hidden_size =
      in.flags.whole("--ffn-hidden-size", model.gated_mlp ? whole * 2 / 3 / 64 * 64 : whole);
  // The other flags for a gate leave the width alone.
  const std::string gate =
      in.flags.word("--glu-activation", in.flags.has("--quick-geglu") ? "geglu" : "");
  if (gate.empty()) return;
  model.gated_mlp = true;
  if (gate == "swiglu")
    model.activation = Activation::kSwiglu;
  else if (gate == "geglu")
    model.activation = Activation::kGelu;
  else if (gate == "reglu")
    model.activation = Activation::kRelu;
  else
    in.flags.refuse("--glu-activation", "= " + gate + "; known: swiglu, geglu, reglu");
}

void read_norms(const Reading& in) {
  Model& model = in.run.model;
  const std::string norm = in.flags.word("--normalization", "LayerNorm");
  if (norm == "RMSNorm" || norm == "rmsnorm") {
    model.norm = Norm::kRmsNorm;
    model.norm_bias = false;
  } else if (norm != "LayerNorm" && norm != "layernorm" && norm != "layernorm1p") {
    in.flags.refuse("--normalization", "= " + norm + "; known: LayerNorm, RMSNorm");
  }
  model.embedding_norm = in.flags.has("--embed-layernorm");
}

/// --window-size LEFT,RIGHT counts the tokens beside the one that attends. A log adds brackets.
void read_window(const Reading& in) {
  const std::string text = in.flags.word("--window-size");
  const std::size_t begin = text.find_first_not_of("([");
  if (begin == std::string::npos) return;
  int left = 0;
  if (std::from_chars(text.data() + begin, text.data() + text.size(), left).ec != std::errc{})
    return in.flags.refuse("--window-size", "= " + text + " must be two numbers, such as 127,0",
                           /*unsupported=*/false);
  const std::int64_t period = in.flags.whole("--window-attn-skip-freq", 0);
  if (left < 0 || period == 1) return;
  Model& model = in.run.model;
  const LayerRun full{.num_heads = model.num_heads,
                      .num_kv_heads = model.num_kv_heads,
                      .ffn_hidden_size = model.ffn_hidden_size};
  LayerRun windowed = full;
  windowed.window = std::int64_t{left} + 1;
  windowed.count = std::max<std::int64_t>(period - 1, 1);
  model.layer_runs.push_back(windowed);
  if (period > 1) model.layer_runs.push_back(full);
}

/// No flag says that a model is BERT. The program does, or the tokenizer where none is named.
void read_bert_heads(const Reading& in) {
  const std::string program = in.flags.word(kProgramFlag);
  if (program.empty() ? !tokenizer_of(in.flags).starts_with("BertWordPiece")
                      : !program.ends_with("pretrain_bert.py"))
    return;
  if (program.empty()) in.run.assumed.emplace_back("the model is BERT, as its tokenizer suggests");
  Model& model = in.run.model;
  model.causal = false;
  model.mlm_head = true;
  model.pooler = model.nsp_head = in.flags.from_log ? in.flags.has("--bert-binary-head")
                                                    : !in.flags.has("--bert-no-binary-head");
  model.token_types = model.nsp_head ? 2 : 0;
}

/// Marks a model that would get a wrong size if it were read as an ordinary transformer.
struct ForeignModel {
  std::string_view flag;
  std::string_view part;  ///< The flag's value contains this.
  std::string_view what;
};
constexpr ForeignModel kForeignModels[] = {
    {kProgramFlag, "pretrain_mamba", "state-space layers"},
    {kProgramFlag, "pretrain_vision", "vision models"},
    {kProgramFlag, "pretrain_vlm", "vision models"},
    {kProgramFlag, "pretrain_retro", "encoder-decoder models"},
    {"--spec", "mamba", "state-space layers"},
    {"--spec", "gemma2", "norms after attention and MLP"},
    {"--spec", "gemma3", "norms after attention and MLP"},
    {"--hybrid-override-pattern", "", "state-space layers"},
    {"--hybrid-layer-pattern", "", "state-space layers"},
    {"--is-hybrid-model", "", "state-space layers"},
    {"--decoder-seq-length", "", "encoder-decoder models"},
    {"--parallel-attention", "", "layers with parallel attention and MLP"},
    {"--transformer-block-type", "normformer", "further norms in a layer"},
    {"--attention-output-gate", "", "attention output gates"},
    {"--experimental-attention-variant", "", "other kinds of attention"},
    {"--linear-attention-type", "", "other kinds of attention"},
    {"--moe-latent-size", "", "latent experts"},
    {"--heterogeneous-block-specs", "", "layers of different sizes"},
};

void refuse_foreign_models(FlagList& flags) {
  // A flag that is harmless here stays among those that were never asked for.
  for (const Flag& flag : flags.all())
    for (const auto& [name, part, what] : kForeignModels)
      if (flag.name == name &&
          (part.empty() ||
           (!flag.values.empty() && flag.values.front().find(part) != std::string::npos)))
        flags.refuse(name, ": " + std::string(what) + " can't be imported");
}

void read_model(const Reading& in) {
  Model& model = in.run.model;
  model.name = "imported";
  model.num_layers = in.flags.size("--num-layers");
  model.hidden_size = in.flags.size("--hidden-size");
  model.num_heads = in.flags.size("--num-attention-heads");
  model.num_kv_heads = model.num_heads;
  const std::int64_t groups = in.flags.whole("--num-query-groups", 1);
  if (in.flags.has("--group-query-attention")) model.num_kv_heads = groups;
  // Megatron-DeepSpeed and BigCode's fork have flags of their own for it.
  model.num_kv_heads = in.flags.whole("--num-key-value-heads", model.num_kv_heads);
  if (in.flags.word("--attention-head-type") == "multiquery") model.num_kv_heads = 1;
  model.attention_sinks = in.flags.word("--softmax-type") == "learnable";
  model.head_dim = in.flags.whole("--kv-channels", model.hidden_size / model.num_heads);
  read_mlp(in);
  read_norms(in);
  read_window(in);
  read_bert_heads(in);
  read_positions(in);
  read_vocabulary(in);
  model.tied_embeddings = !in.flags.has("--untie-embeddings-and-output-weights");
  model.linear_bias = !in.flags.has("--disable-bias-linear");
  model.qkv_bias = model.linear_bias || in.flags.has("--add-qkv-bias");
}

void read_virtual_stages(const Reading& in) {
  Plan& plan = in.run.plan;
  std::int64_t stages = in.flags.whole("--num-virtual-stages-per-pipeline-rank",
                                       in.flags.whole("--virtual-pipeline-model-parallel-size", 1));
  std::int64_t to_split = in.run.model.num_layers;
  if (in.flags.has("--account-for-embedding-in-pipeline-split")) ++to_split;
  if (in.flags.has("--account-for-loss-in-pipeline-split")) ++to_split;
  if (const std::int64_t layers = in.flags.whole("--num-layers-per-virtual-pipeline-stage", 0);
      layers > 0)
    stages = to_split / (plan.pp * layers);
  if (stages == 1 && plan.stages) stages = std::ssize(plan.stages->parts) / plan.pp;
  if (stages < 2 || plan.pp == 1) return;
  plan.virtual_stages = stages;
  plan.schedule = "interleaved";
}

/// Which layers the stages have, and how microbatches take turns in their chunks.
void read_stages(const Reading& in) {
  StagePlan stages;
  const auto layers = [&](const char* flag) -> std::optional<std::int64_t> {
    if (!in.flags.has(flag) || in.flags.word(flag) == "None") return std::nullopt;
    return in.flags.whole(flag, 0);
  };
  stages.first_stage_layers = layers("--decoder-first-pipeline-num-layers");
  stages.last_stage_layers = layers("--decoder-last-pipeline-num-layers");
  stages.microbatch_group_size =
      layers("--microbatch-group-size-per-virtual-pipeline-stage").value_or(0);
  stages.embedding_as_layer = in.flags.has("--account-for-embedding-in-pipeline-split");
  stages.loss_as_layer = in.flags.has("--account-for-loss-in-pipeline-split");
  if (stages.embedding_as_layer && stages.loss_as_layer) {
    in.run.plan.stage_balance = StageBalance::kEndsMinusOne;
    stages.embedding_as_layer = stages.loss_as_layer = false;
  }
  constexpr const char* kLayout = "--pipeline-model-parallel-layout";
  if (std::string layout = in.flags.word(kLayout); !layout.empty() && layout != "None") {
    // A plan has the multi-token prediction layers on the last stage without naming them.
    if (const std::size_t mtp = layout.find('m');
        mtp != std::string::npos && in.flags.has("--mtp-num-layers") && layout.ends_with('L') &&
        layout.find_first_not_of("m*,0123456789", mtp) == layout.size() - 1)
      layout = layout.substr(0, mtp) + "L";
    try {
      stages.parts = read_layout(layout);
      stages.layout = layout;
    } catch (const Error& error) {
      in.flags.refuse(kLayout, error.problems().front().message,
                      error.kind() == ErrorKind::kUnsupported);
    }
  }
  if (stages.places_layers() || stages.microbatch_group_size > 0)
    in.run.plan.stages = std::make_shared<const StagePlan>(std::move(stages));
}

void read_recompute(const Reading& in) {
  Plan& plan = in.run.plan;
  plan.says_recompute = true;
  const Flag* const modules = in.flags.find("--recompute-modules");
  // Releases before 2022, and their forks, call it checkpointing.
  const std::string old_method = in.flags.word(
      "--activations-checkpoint-method", in.flags.has("--checkpoint-activations") ? "uniform" : "");
  const std::int64_t old_layers = in.flags.whole("--activations-checkpoint-num-layers",
                                                 in.flags.whole("--checkpoint-num-layers", 1));
  const std::string method = in.flags.word("--recompute-method", old_method);
  const std::int64_t layers = in.flags.whole("--recompute-num-layers", old_layers);
  const char* const implied = old_method.empty() ? "" : "full";
  const std::string granularity = in.flags.word(
      "--recompute-granularity", in.flags.has("--recompute-activations") ? "selective" : implied);
  if (granularity == "full" && method == "block" && layers == 0) return;
  std::string text = granularity == "full" || granularity == "selective" ? granularity : "none";
  if (granularity == "selective" && modules != nullptr) {
    text.clear();
    for (const std::string& module : modules->values) text += (text.empty() ? "" : "+") + module;
    if (text == "core_attn") text = "selective";
  }
  if (granularity == "full" && (method == "block" || layers > 1))
    text = (method == "block" ? "first " : "uniform ") + std::to_string(layers);
  const auto choice = stepcast::read_recompute(text);
  if (choice && !choice->detail.modules.contains(LayerModule::kMlpActivation)) {
    plan.recompute = choice->recompute;
    plan.recompute_detail = choice->detail;
  } else {
    in.flags.refuse("--recompute-modules",
                    "= " + text +
                        " is not supported; known: core_attn, mlp, layernorm, moe, moe_act, "
                        "mla_up_proj, shared_experts");
  }
  if (text == "none" && !granularity.empty() && granularity != "None")
    in.flags.refuse("--recompute-granularity", "= " + granularity + "; known: selective, full");
}

/// How ranks that share sequences come to each other's keys and values.
void read_context(const Reading& in) {
  Plan& plan = in.run.plan;
  plan.cp = in.flags.whole("--context-parallel-size", 1);
  const std::string type = in.flags.word("--cp-comm-type", "p2p");
  const std::int64_t heads = in.flags.whole("--hierarchical-context-parallel-sizes", 1);
  if (plan.cp == 1) return;
  const auto* const known = std::ranges::find(kContextTypes, type);
  if (known == std::end(kContextTypes))
    return in.flags.refuse("--cp-comm-type",
                           "= " + type + " is not supported; known: all_gather, p2p, a2a, a2a+p2p");
  plan.cp_exchange = static_cast<ContextExchange>(known - std::begin(kContextTypes));
  if (plan.cp_exchange == ContextExchange::kTwoLevel) plan.cp_heads = heads;
}

/// Reads the flags that Megatron-DeepSpeed adds.
void read_deepspeed_flags(const Reading& in) {
  if (!in.flags.has("--deepspeed")) return;
  Plan& plan = in.run.plan;
  const bool flash = std::ranges::any_of(
      in.flags.all(), [](const Flag& flag) { return flag.name.starts_with("--use-flash-attn"); });
  in.run.stack = flash ? "megatron-deepspeed-2024" : "megatron-deepspeed";
  // A log prints the default as 1.0.
  plan.zero_stage = in.flags.word("--zero-stage") == "1.0" ? 1 : in.flags.whole("--zero-stage", 0);
  in.run.assumed.push_back("DeepSpeed's own file, which is not read, has ZeRO stage " +
                           std::to_string(plan.zero_stage) + " and no offload");
  if (plan.zero_stage == 0 && in.flags.has("--bf16")) {
    plan.zero_stage = 1;
    in.run.assumed.emplace_back("DeepSpeed's bf16 optimizer shards its state like ZeRO stage 1");
  }
  if (plan.pp > 1 && in.flags.word("--pp-partition-method").find("embed") != std::string::npos)
    plan.stage_balance = StageBalance::kEndsMinusOne;
  if (in.flags.whole("--num-experts", 1) > 1)
    in.flags.refuse(
        "--num-experts",
        ": DeepSpeed MoE settings cannot be imported; add the experts to the scenario's model");
}

/// Reads PyTorch's FSDP, as Megatron-LM and NeMo turn it on.
void read_torch_fsdp(const Reading& in) {
  if (!in.flags.has("--use-torch-fsdp2") && !in.flags.has("--fsdp")) return;
  Plan& plan = in.run.plan;
  plan.zero_stage = 3;
  const std::string strategy = in.flags.word("--fsdp-sharding-strategy", "full");
  plan.replicas.reshard_after_forward = strategy != "grad";
  if (strategy != "full" && strategy != "grad")
    in.flags.refuse("--fsdp-sharding-strategy", "= " + strategy + "; known: full, grad");
}

/// Reads Megatron's own FSDP, and the number of groups that each shard one copy of the state.
void read_megatron_fsdp(const Reading& in) {
  Plan& plan = in.run.plan;
  constexpr const char* kStrategy = "--data-parallel-sharding-strategy";
  const std::string strategy = in.flags.word(kStrategy, kShardingStrategies[3]);
  const bool current = in.flags.has("--use-megatron-fsdp"), old = in.flags.has("--use-custom-fsdp");
  if (current || old) {
    const auto* const known = std::ranges::find(kShardingStrategies, strategy);
    if (known == std::end(kShardingStrategies))
      return in.flags.refuse(
          kStrategy, "= " + strategy + "; known: no_shard, optim, optim_grads, optim_grads_params");
    plan.zero_stage = known - std::begin(kShardingStrategies);
  }
  const std::int64_t groups = in.flags.whole("--num-distributed-optimizer-instances", 1);
  if (plan.zero_stage > 0) in.run.shard_groups = groups;
}

void read_plan(const Reading& in) {
  Plan& plan = in.run.plan;
  const auto degree = [&](const char* flag) {
    return in.flags.has(flag) ? in.flags.size(flag) : 1;
  };
  plan.tp = degree("--tensor-model-parallel-size");
  plan.pp = degree("--pipeline-model-parallel-size");
  read_context(in);
  plan.micro_batch_size = in.flags.whole("--micro-batch-size", 1);
  plan.sequence_parallel = in.flags.has("--sequence-parallel") && plan.tp > 1;
  plan.zero_stage = in.flags.has("--use-distributed-optimizer") ? 1 : 0;
  read_deepspeed_flags(in);
  read_torch_fsdp(in);
  read_megatron_fsdp(in);
  // Sharded gradients are always reduced during the backward pass.
  plan.overlap_grad_reduce = in.flags.has("--overlap-grad-reduce") && plan.zero_stage < 2;
  plan.replicas.overlap_param_gather =
      in.flags.has("--overlap-param-gather") && (plan.zero_stage == 1 || plan.zero_stage == 2);
  if (const std::int64_t elements = in.flags.whole("--ddp-bucket-size", 0);
      plan.overlap_grad_reduce)
    plan.replicas.bucket_elements = elements;
  if (in.flags.has("--tp-comm-overlap") && plan.sequence_parallel)
    plan.tp_overlap = TensorOverlap::kRing;
  read_stages(in);
  read_virtual_stages(in);
  if (in.flags.has("--use-tp-pp-dp-mapping")) plan.rank_order = "tp-cp-pp-dp";
  read_recompute(in);
}

void read_low_precision(const Reading& in) {
  Training& training = in.run.training;
  const auto has_any = [&](std::string_view one, std::string_view other) {
    const bool first = in.flags.has(one), second = in.flags.has(other);
    return first || second;
  };
  const bool fp8 = has_any("--fp8-format", "--fp8");
  const bool fp4 = has_any("--fp4-format", "--fp4");
  const std::string recipe = in.flags.word("--fp8-recipe", "delayed");
  const bool gather = has_any("--fp8-param-gather", "--fp4-param-gather");
  const bool reuses = in.flags.has("--reuse-grad-buf-for-mxfp8-param-ag");
  const bool ends = in.flags.has("--first-last-layers-bf16");
  const std::int64_t at_start = in.flags.whole("--num-layers-at-start-in-bf16", 1);
  const std::int64_t at_end = in.flags.whole("--num-layers-at-end-in-bf16", 1);
  if (!fp8 && !fp4) return;
  training.precision = fp4 ? Dtype::kFp4 : Dtype::kFp8;
  NumberFormats& formats = training.formats;
  const auto* const known =
      std::ranges::find(kScaleRecipes, recipe, [](auto& row) { return row.first; });
  if (known == std::end(kScaleRecipes))
    return in.flags.refuse(
        "--fp8-recipe",
        "= " + recipe + " is not supported; known: delayed, tensorwise, blockwise, mxfp8");
  formats.recipe = fp4 ? ScaleRecipe::kNvfp4 : known->second;
  formats.low_precision_gather = gather || reuses;
  if (!ends) return;
  formats.full_precision_layers = std::max(at_start, at_end);
  if (at_start != at_end)
    in.run.left_out.push_back(
        "--num-layers-at-start-in-bf16: as many layers stay in 16 bits at "
        "the start as at the end");
}

/// CUDA graphs of whole steps, or of the parts of a layer.
void read_launch(const Reading& in) {
  const std::string how =
      in.flags.word("--cuda-graph-impl", in.flags.has("--enable-cuda-graph") ? "local" : "none");
  const std::string scope = in.flags.word("--cuda-graph-scope", "");
  if (how == "none" || how == "None") return;
  in.run.launch =
      how == "full_iteration" || scope == "full_iteration" ? "captured" : "captured_layers";
}

void read_training(const Reading& in) {
  Training& training = in.run.training;
  training.seq_len = in.flags.size("--seq-length");
  training.global_batch_size = in.flags.whole("--global-batch-size", 0);
  training.precision = Dtype::kFp32;
  if (in.flags.has("--fp16")) training.precision = Dtype::kFp16;
  if (in.flags.has("--bf16")) training.precision = Dtype::kBf16;
  read_low_precision(in);
  read_launch(in);
  training.optimizer = in.flags.word("--optimizer", "adam");
}

void read_gpus(const Reading& in) {
  const std::int64_t per_node = in.flags.whole("--nproc-per-node", 0);
  const std::int64_t nodes = in.flags.whole("--nnodes", 1);
  in.run.num_gpus = in.flags.whole("--world-size", per_node * nodes);
}

/// Flags that change the step a little, and that the prediction leaves out.
constexpr std::array<std::pair<std::string_view, std::string_view>, 2> kLeftOut = {{
    {"--rampup-batch-size", "the step has the full global batch"},
    {"--cpu-offloading", "activations are assumed to stay on the GPU"},
}};

/// Beginnings of flags without an effect on a step, or with one that a stack's costs hold.
constexpr std::string_view kWithoutEffect[] = {"--adam-",
                                               "--attention-backend",
                                               "--attention-dropout",
                                               "--attention-softmax",
                                               "--ckpt-",
                                               "--clip-grad",
                                               "--flash-attention-version",
                                               "--init-model-with-meta-device",
                                               "--moe-router-dtype",
                                               "--moe-router-force-load-balancing",
                                               "--moe-router-pre-softmax",
                                               "--cross-entropy-fusion-impl",
                                               "--apply-layernorm-1p",
                                               "--fp8-amax",
                                               "--data-",
                                               "--dataloader",
                                               "--dist-ckpt",
                                               "--distributed-",
                                               "--eval-",
                                               "--exit-",
                                               "--hidden-dropout",
                                               "--init-method",
                                               "--initial-loss",
                                               "--load",
                                               "--log-",
                                               "--loss-scale",
                                               "--lr",
                                               "--make-vocab-size-divisible-by",
                                               "--manual-gc",
                                               "--master",
                                               "--merge-file",
                                               "--min-lr",
                                               "--mock-data",
                                               "--no-create",
                                               "--no-load",
                                               "--no-masked-softmax-fusion",
                                               "--no-mmap",
                                               "--no-save",
                                               "--node-rank",
                                               "--norm-epsilon",
                                               "--num-workers",
                                               "--override-opt",
                                               "--profile",
                                               "--rdzv",
                                               "--rotary-",
                                               "--save",
                                               "--seed",
                                               "--split",
                                               "--tensorboard-",
                                               "--tokenizer-",
                                               "--timing",
                                               "--train-",
                                               "--transformer-impl",
                                               "--use-checkpoint",
                                               "--use-flash-attn",
                                               "--use-mcore-models",
                                               "--valid-",
                                               "--vocab-file",
                                               "--wandb",
                                               "--weight-decay"};

void name_what_is_left_out(const Reading& in) {
  for (const auto& [flag, what] : kLeftOut)
    if (in.flags.has(flag)) in.run.left_out.push_back(std::string(flag) + ": " + std::string(what));
  if (in.flags.from_log) return;
  std::string unknown;
  for (const std::string& flag : in.flags.never_asked())
    if (!is_harmless_megatron_flag(flag)) unknown += " " + flag;
  if (!unknown.empty())
    in.run.left_out.push_back("unknown flags, assumed to have no effect:" + unknown);
}

/// A switch that refers to something unknown must not pass for one that is on.
void refuse_open_references(FlagList& flags) {
  std::vector<std::string> unused = flags.never_asked();
  std::ranges::sort(unused);
  for (const Flag& flag : flags.all())
    if (!flag.values.empty() && flag.values.front().starts_with("${") &&
        !std::ranges::binary_search(unused, flag.name))
      flags.refuse(flag.name,
                   "= \"" + flag.values.front() +
                       "\": the file gives no concrete value: set it with --set NAME=VALUE",
                   /*unsupported=*/false);
  flags.raise_problems();
}

}  // namespace

bool is_harmless_megatron_flag(std::string_view name) {
  return std::ranges::any_of(kWithoutEffect, [&](auto begin) { return name.starts_with(begin); });
}

FrameworkRun read_megatron_arguments(ArgumentTable table, const std::string& file,
                                     const std::map<std::string, std::string>& variables) {
  if (table.is_cut)
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .line = table.first_line,
                  .message = "the table of arguments that begins here is cut off; import a log "
                             "that has it up to \"end of arguments\""}});
  FlagList flags(file, with_set_flags(std::move(table.flags), variables));
  flags.from_log = true;
  FrameworkRun run = read_megatron_flags(flags);
  if (table.earlier_tables > 0)
    run.assumed.push_back("the last of the log's " + std::to_string(table.earlier_tables + 1) +
                          " runs is meant, whose arguments begin in line " +
                          std::to_string(table.first_line));
  return run;
}

FrameworkRun read_megatron_run(const std::string& text, const std::string& file,
                               const std::map<std::string, std::string>& variables) {
  if (auto table = last_argument_table(text, file))
    return read_megatron_arguments(std::move(*table), file, variables);
  FlagList flags = read_flags(text, file, "--num-layers", variables);
  return read_megatron_flags(flags);
}

FrameworkRun read_long_megatron_log(const std::string& file,
                                    const std::map<std::string, std::string>& variables) {
  // A table that begins within the searched part ends within the margin.
  constexpr std::size_t kSearchedBytes = std::size_t{15} << 20, kMargin = std::size_t{1} << 20;
  const RegularFile log(file);
  std::string head(std::min<std::uint64_t>(log.size(), kSearchedBytes + kMargin), '\0');
  log.read(0, std::as_writable_bytes(std::span(head)));
  const bool is_cut = head.size() < log.size();
  if (!last_argument_table(std::string_view(head).substr(0, kSearchedBytes), file))
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .message = "is larger than 4 MiB, which only a Megatron-LM log may be, and has "
                             "no table of arguments in its first 15 MiB"}});
  if (is_cut) head.resize(head.rfind('\n') + 1);
  FrameworkRun run = read_megatron_run(head, file, variables);
  if (is_cut)
    run.assumed.emplace_back("the arguments do not change after the first 16 MiB of the log");
  return run;
}

FrameworkRun read_megatron_flags(FlagList& flags) {
  FrameworkRun run;
  run.stack = "megatron-core";
  const Reading in{.flags = flags, .run = run};
  refuse_foreign_models(flags);
  flags.raise_problems();
  read_training(in);
  read_model(in);
  read_plan(in);
  read_megatron_latent_attention(flags, run.model);
  read_megatron_experts(flags, run);
  read_megatron_memory(flags, run);
  read_gpus(in);
  read_megatron_adapters(flags, run);
  flags.raise_problems();
  if (flags.from_settings) refuse_open_references(flags);
  name_what_is_left_out(in);
  if (!flags.branches.empty()) {
    std::string lines;
    for (const int line : flags.branches) lines += " " + std::to_string(line);
    run.assumed.push_back("every branch of the script is taken; conditions are in lines" + lines);
  }
  return run;
}

}  // namespace stepcast
