#include "sim/interop/frameworks/torchtitan/torchtitan.h"

#include <algorithm>
#include <utility>

#include "sim/interop/frameworks/settings.h"
#include "sim/plan/layout_text.h"
#include "sim/plan/rules/schedule_rules.h"

namespace stepcast {
namespace {

/// These flavors have the sizes of a shipped model.
constexpr TitanFlavor kSimilarFlavors[] = {{"llama4", "17bx16e", "llama4-scout"},
                                           {"llama4", "17bx128e", "llama4-maverick"},
                                           {"qwen3", "235B-A22B", "qwen3-235b-a22b"}};

/// Files of 2024 have the settings of [parallelism] in [training] and [experimental].
FlagList with_current_titan_names(const FlagList& settings) {
  std::vector<Flag> flags = settings.all();
  for (Flag& flag : flags) {
    if (!flag.name.starts_with("training.") && !flag.name.starts_with("experimental.")) continue;
    std::string key = flag.name.substr(flag.name.find('.') + 1);
    if (key.find("_parallel") == std::string::npos && key != "fsdp_reshard_after_forward") continue;
    if (key == "data_parallel_degree") key = "data_parallel_shard_degree";
    flag.written_as = std::exchange(flag.name, "parallelism." + key);
  }
  return {settings.file(), std::move(flags)};
}

class TorchtitanReader {
 public:
  explicit TorchtitanReader(FlagList& settings) : settings_(settings) {}

  FrameworkRun read(const FrameworkOptions& options);

 private:
  void read_degrees();
  void read_model(const FrameworkOptions& options);
  /// Sequences of a replica and step, and of one pass through the pipeline.
  void read_batches();
  void read_replicas();
  void read_schedule();
  /// Reads the list of modules of each virtual stage. Returns false if there is none.
  bool read_modules_of_stages();
  void read_recompute();
  void read_precision();

  FlagList& settings_;
  FrameworkRun run_;
};

FrameworkRun TorchtitanReader::read(const FrameworkOptions& options) {
  run_.stack = "torchtitan";
  read_degrees();
  read_model(options);
  read_batches();
  read_replicas();
  read_schedule();
  read_recompute();
  read_precision();
  settings_.raise_problems();
  return std::move(run_);
}

void TorchtitanReader::read_degrees() {
  Plan& plan = run_.plan;
  plan.tp = settings_.whole("parallelism.tensor_parallel_degree", 1);
  plan.pp = settings_.whole("parallelism.pipeline_parallel_degree", 1);
  plan.cp = settings_.whole("parallelism.context_parallel_degree", 1);
  plan.experts.ranks = settings_.whole("parallelism.expert_parallel_degree", 1);
  if (plan.experts.ranks > 1)
    plan.experts.tensor_ranks = settings_.whole("parallelism.expert_tensor_parallel_degree", 1);
  if (plan.experts.ranks > 1 &&
      settings_.word("parallelism.expert_parallel_comm_backend") == "deepep")
    plan.experts.dispatcher = ExpertPlan::Dispatcher::kByNode;
  plan.sequence_parallel =
      plan.tp > 1 && is_on(settings_, "parallelism.enable_sequence_parallel", true);
  if (plan.sequence_parallel && (is_on(settings_, "parallelism.enable_async_tensor_parallel") ||
                                 is_on(settings_, "compile.enable_async_tensor_parallel")))
    plan.tp_overlap = TensorOverlap::kRing;
}

void TorchtitanReader::read_model(const FrameworkOptions& options) {
  const std::string name = settings_.word("model.name"), flavor = settings_.word("model.flavor");
  if (!options.model.empty()) {
    run_.shipped_model = options.model;
    return;
  }
  for (const TitanFlavor& row : kSimilarFlavors) {
    if (row.name != name || row.flavor != flavor) continue;
    run_.shipped_model = row.shipped;
    run_.assumed.push_back("flavor " + flavor + " has the layers of " + run_.shipped_model);
    return;
  }
  const auto* const known = std::ranges::find_if(kTitanFlavors, [&](const TitanFlavor& row) {
    return row.name == name && row.flavor == flavor;
  });
  if (known == std::end(kTitanFlavors))
    return settings_.refuse("model.flavor",
                            "= \"" + flavor + "\" of model \"" + name +
                                "\" is not known to stepcast; give the model with --model (a "
                                "shipped name, a model file or a Hugging Face config.json)");
  run_.shipped_model = known->shipped;
}

void TorchtitanReader::read_batches() {
  Training& training = run_.training;
  Plan& plan = run_.plan;
  // Batches have been counted in tokens since 2026.
  constexpr const char* kTokens = "training.num_tokens_per_microbatch_per_dp_rank";
  const bool in_tokens = settings_.has(kTokens);
  training.seq_len = settings_.size(in_tokens ? "training.max_context_length" : "training.seq_len");
  std::int64_t local = in_tokens ? settings_.size(kTokens) / training.seq_len
                                 : settings_.size(settings_.has("training.batch_size")
                                                      ? "training.batch_size"
                                                      : "training.local_batch_size");
  plan.micro_batch_size = std::max<std::int64_t>(local, 1);
  // Tokens are counted for one microbatch of the pipeline, and sequences for all of them.
  if (plan.pp > 1 && in_tokens)
    local *= std::max<std::int64_t>(settings_.whole("parallelism.num_pp_microbatches", 1), 1);
  else if (plan.pp > 1)
    plan.micro_batch_size = settings_.whole("parallelism.pipeline_parallel_microbatch_size", 1);
  if (plan.micro_batch_size < 1 || local % plan.micro_batch_size != 0)
    return settings_.refuse(
        in_tokens ? kTokens : "training.local_batch_size",
        "= " + std::to_string(local) + " sequences do not divide evenly into pipeline microbatches",
        /*unsupported=*/false);
  run_.microbatches = local / plan.micro_batch_size;
  constexpr const char* kStepTokens = "training.num_tokens_per_train_step";
  if (settings_.has(kStepTokens) && settings_.word(kStepTokens) != "-1")
    training.global_batch_size = settings_.size(kStepTokens) / training.seq_len;
  else if (settings_.word("training.global_batch_size", "-1") != "-1")
    training.global_batch_size = settings_.size("training.global_batch_size");
  else
    training.global_batch_size = 0;
}

void TorchtitanReader::read_replicas() {
  Plan& plan = run_.plan;
  const std::int64_t groups = settings_.whole("parallelism.data_parallel_replicate_degree", 1);
  const std::string shards = settings_.word("parallelism.data_parallel_shard_degree", "-1");
  if (shards != "-1")
    run_.num_gpus = groups * settings_.whole("parallelism.data_parallel_shard_degree", 1) *
                    plan.tp * plan.cp * plan.pp;
  // DDP reduces gradients in buckets. Context-parallel ranks always shard the weights.
  plan.overlap_grad_reduce = shards == "1" && plan.cp == 1;
  if (plan.overlap_grad_reduce) return;
  plan.zero_stage = 3;
  if (is_on(settings_, "training.enable_cpu_offload")) plan.replicas.offload = Offload::kWeights;
  run_.shard_groups = groups;
  const std::string reshard = settings_.word("parallelism.fsdp_reshard_after_forward", "default");
  // In a pipeline the stack keeps the weights gathered, as torchtitan does by default.
  if (plan.pp > 1 && reshard == "always")
    run_.left_out.emplace_back(
        "parallelism.fsdp_reshard_after_forward: weights stay gathered in a pipeline");
  if (plan.pp > 1) return;
  plan.replicas.reshard_after_forward = reshard != "never";
  // The head is needed again at once.
  plan.replicas.reshard_root = reshard == "always";
}

void TorchtitanReader::read_schedule() {
  Plan& plan = run_.plan;
  if (plan.pp == 1) return;
  constexpr const char* kSchedule = "parallelism.pipeline_parallel_schedule";
  const std::string name = settings_.word(kSchedule, "1F1B");
  const auto* const known = std::ranges::find(kTitanSchedules, name, &TitanSchedule::theirs);
  if (known == std::end(kTitanSchedules))
    return settings_.refuse(
        kSchedule,
        "= \"" + name +
            "\" is not supported; known: 1F1B, GPipe, Interleaved1F1B, ZBVZeroBubble, DualPipeV");
  plan.schedule = known->ours;
  if (takes_chunks(plan.schedule)) plan.virtual_stages = 2;
  plan.experts.overlap = plan.schedule == "dualpipe_v" && plan.experts.ranks > 1 &&
                         is_on(settings_, "parallelism.pipeline_parallel_expert_parallel_overlap",
                               !settings_.has("parallelism.num_pp_microbatches"));
  if (read_modules_of_stages()) return;
  if (settings_.has("parallelism.pipeline_parallel_layers_per_stage"))
    run_.left_out.push_back(
        "parallelism.pipeline_parallel_layers_per_stage: each rank has two stages when "
        "interleaved");
  plan.stage_balance = StageBalance::kEndsMinusOne;
}

bool TorchtitanReader::read_modules_of_stages() {
  const std::string list = "parallelism.module_fqns_per_model_part.";
  StagePlan stages;
  while (const Flag* const modules = settings_.find(list + std::to_string(stages.parts.size()))) {
    const std::int64_t layers = std::ranges::count_if(
        modules->values, [](const std::string& name) { return name.starts_with("layers."); });
    stages.parts.push_back({.layers = layers});
  }
  if (stages.parts.empty()) return false;
  stages.parts.front().embedding = stages.parts.back().head = true;
  stages.layout = layout_text(stages.parts);
  run_.plan.virtual_stages = std::max<std::int64_t>(std::ssize(stages.parts) / run_.plan.pp, 1);
  run_.plan.stages = std::make_shared<const StagePlan>(std::move(stages));
  return true;
}

void TorchtitanReader::read_recompute() {
  constexpr const char* kMode = "activation_checkpoint.mode";
  constexpr const char* kOption = "activation_checkpoint.selective_ac_option";
  const std::string mode = settings_.word(kMode, "selective");
  const std::string option = settings_.word(kOption, "2");
  std::string text = mode;
  if (mode == "selective") text = option == "op" ? "by_operator" : "every " + option;
  if (text == "every 1") text = "full";
  run_.plan.says_recompute = true;
  const auto choice = stepcast::read_recompute(text);
  if (!choice)
    return settings_.refuse(
        mode == "selective" ? kOption : kMode,
        "= \"" + (mode == "selective" ? option : mode) +
            "\" is not supported; known: none, full, selective by \"op\" or every N layers");
  run_.plan.recompute = choice->recompute;
  run_.plan.recompute_detail = choice->detail;
}

void TorchtitanReader::read_precision() {
  run_.training.precision = Dtype::kBf16;
  for (const char* list : {"model.converters", "quantize.converters"})
    if (const Flag* const converters = settings_.find(list))
      for (const std::string& name : converters->values) {
        if (name.ends_with(".mx")) run_.training.formats.recipe = ScaleRecipe::kMxfp8;
        if (name.find("float8") != std::string::npos || name.ends_with(".mx"))
          run_.training.precision = Dtype::kFp8;
        else
          run_.left_out.push_back(std::string(list) + ": " + name +
                                  " is assumed to have no effect");
      }
  for (const char* name : {"float8.enable_float8_linear", "training.enable_float8_linear"})
    if (is_on(settings_, name)) run_.training.precision = Dtype::kFp8;
  run_.training.formats.low_precision_gather =
      run_.training.precision == Dtype::kFp8 &&
      is_on(settings_, "quantize.linear.float8.enable_fsdp_float8_all_gather");
  if (settings_.word("training.dtype", "float32") == "bfloat16" &&
      size_of(run_.training.precision) < 4)
    run_.training.formats.master_weights = false;
  for (const char* name : {"training.mixed_precision_reduce", "optimizer.state_dtype"})
    if (settings_.word(name, "float32") != "float32")
      run_.left_out.push_back(std::string(name) + ": the stack's number formats are used");
  if (!settings_.word("optimizer.name", "AdamW").starts_with("Adam"))
    run_.left_out.emplace_back("optimizer.name: the prediction assumes Adam");
  if (!is_on(settings_, "compile.enable", is_on(settings_, "training.compile")))
    run_.switches.emplace_back("compile", false);
}

}  // namespace

FrameworkRun read_torchtitan_run(FlagList& settings, const FrameworkOptions& options) {
  FlagList current = with_current_titan_names(settings);
  return TorchtitanReader(current).read(options);
}

}  // namespace stepcast
