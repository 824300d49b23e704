// Reads the "plan" and "training" of a scenario and the "traits" of a stack. Each value is checked
// on its own here; feasibility.h asks whether they fit together.
#include <algorithm>
#include <array>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/model/optimizers.h"
#include "sim/plan/compressors.h"
#include "sim/plan/expert_fields.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/further_fields.h"
#include "sim/plan/plan.h"
#include "sim/plan/rank_grid.h"
#include "sim/plan/rules/server_rules.h"
#include "sim/plan/sites_json.h"
#include "sim/plan/smaller_weights.h"
#include "sim/plan/stage_plan.h"
#include "sim/plan/towers.h"

namespace stepcast {
namespace {

constexpr std::array<std::string_view, 4> kStageBalances = {"uniform", "ends_minus_one", "balanced",
                                                            "by_compute_cost"};

constexpr std::array<std::string_view, 4> kContextExchanges = {
    name_of(ContextExchange::kAllGather), name_of(ContextExchange::kRing),
    name_of(ContextExchange::kUlysses), name_of(ContextExchange::kTwoLevel)};
constexpr std::array<std::string_view, 4> kTensorOverlaps = {
    name_of(TensorOverlap::kNone), name_of(TensorOverlap::kBulk),
    name_of(TensorOverlap::kPipelined), name_of(TensorOverlap::kRing)};

// Products of two or three of these stay within 63 bits.
constexpr IntegerRange kDegree = {.min = 1, .max = 1'000'000};
constexpr IntegerRange kChunks = {.min = 1, .max = 10'000};
constexpr IntegerRange kSequences = {.min = 1, .max = 100'000'000};
constexpr IntegerRange kTokens = {.min = 1, .max = 100'000'000};

template <typename Enum, std::size_t size>
Enum read_enum(Fields& fields, std::string_view key,
               const std::array<std::string_view, size>& names, Enum otherwise) {
  return static_cast<Enum>(fields.choice(key, names, static_cast<std::size_t>(otherwise)));
}

std::string read_optimizer(Fields& fields) {
  std::vector<std::string_view> names;
  for (const Optimizer& row : optimizer_table()) names.push_back(row.name);
  return std::string(names[fields.choice("optimizer", names, 0)]);
}

std::string read_order(Fields& fields, std::string otherwise) {
  std::string order = fields.text("rank_order", otherwise);
  if (read_rank_order(order)) return order;
  fields.reject("rank_order", "= \"" + order +
                                  "\" must name tp, cp, dp and pp once each, neighbours first; use "
                                  "\"" +
                                  otherwise + "\"");
  return otherwise;
}

/// The fields of StagePlan. Most plans have none of them.
std::shared_ptr<const StagePlan> read_stage_plan(Fields& fields) {
  StagePlan stages;
  const auto layers = [&](std::string_view key) -> std::optional<std::int64_t> {
    if (!fields.child(key)) return std::nullopt;
    return fields.integer(key, {.min = 0, .max = 1'000'000});
  };
  stages.layout = fields.text("pipeline_layout", "");
  stages.towers = read_towers(fields);
  stages.first_stage_layers = layers("first_stage_layers");
  stages.last_stage_layers = layers("last_stage_layers");
  stages.embedding_as_layer = fields.boolean("embedding_as_layer", false);
  stages.loss_as_layer = fields.boolean("loss_as_layer", false);
  stages.microbatch_group_size = fields.integer("microbatch_group_size", kDegree, 0);
  stages.post_validation = fields.boolean("post_validation", false);
  const bool ends = stages.first_stage_layers || stages.last_stage_layers;
  const bool counts = stages.embedding_as_layer || stages.loss_as_layer;
  if (ends && counts)
    fields.reject(stages.embedding_as_layer ? "embedding_as_layer" : "loss_as_layer",
                  "is another way to say what first_stage_layers and last_stage_layers say; leave "
                  "one of them out");
  if (!stages.layout.empty() && (ends || counts))
    fields.reject("pipeline_layout",
                  "says where all layers are; leave out what else says how many the ends have");
  if (!stages.towers.empty() && (!stages.layout.empty() || ends || counts))
    fields.reject("towers", "says where all layers are; leave out what else says that");
  if (stages.places_layers() && fields.has("stage_balance"))
    fields.reject("stage_balance",
                  "is for plans that do not say which layers a stage has; leave it "
                  "out, or what says that");
  try {
    if (fields.has("pipeline_layout")) stages.parts = read_layout(stages.layout);
  } catch (const Error& error) {
    const std::string& message = error.problems().front().message;
    error.kind() == ErrorKind::kUnsupported
        ? fields.reject_as_unsupported("pipeline_layout", message)
        : fields.reject("pipeline_layout", message);
  }
  const bool any =
      stages.places_layers() || stages.microbatch_group_size > 0 || stages.post_validation;
  return any ? std::make_shared<const StagePlan>(std::move(stages)) : nullptr;
}

void read_recompute(Fields& fields, Plan& plan) {
  const std::string text = fields.text("recompute", std::string(name_of(plan.recompute)));
  if (const auto choice = stepcast::read_recompute(text)) {
    plan.recompute = choice->recompute;
    plan.recompute_detail = choice->detail;
  } else {
    const std::vector<std::string> plain = {"none",      "selective", "full",     "to_fit",
                                            "core_attn", "mlp",       "layernorm"};
    const auto nearest = nearest_name(text, plain);
    fields.reject("recompute", "= \"" + text + "\" must be " + recompute_forms() +
                                   (nearest ? "; did you mean \"" + *nearest + "\"?" : ""));
  }
}

/// Those that tensor-parallel ranks and those that share sequences make.
void read_exchanges(Fields& fields, Plan& plan) {
  plan.cp_exchange = read_enum(fields, "cp_exchange", kContextExchanges, plan.cp_exchange);
  if (fields.has("cp_exchange") && plan.cp == 1)
    fields.reject("cp_exchange",
                  "is for ranks that share sequences, and cp = 1; leave it out, or give cp");
  const bool two_levels = plan.cp_exchange == ContextExchange::kTwoLevel;
  if (two_levels)
    plan.cp_heads = fields.integer("cp_heads", kDegree);
  else if (fields.child("cp_heads"))
    fields.reject("cp_heads", "is for cp_exchange \"two_level\" only; leave it out");
  if (fields.child("tp_overlap"))
    plan.tp_overlap = read_enum(fields, "tp_overlap", kTensorOverlaps, TensorOverlap::kNone);
}

}  // namespace

std::string_view name_of(StageBalance balance) {
  return kStageBalances[static_cast<std::size_t>(balance)];
}

Plan read_plan(JsonValue value, Problems& problems) {
  Fields fields(std::move(value), problems);
  Plan plan;
  plan.tp = fields.integer("tp", kDegree, plan.tp);
  plan.pp = fields.integer("pp", kDegree, plan.pp);
  plan.dp = fields.integer("dp", kDegree, plan.dp);
  plan.cp = fields.integer("cp", kDegree, plan.cp);
  plan.rank_order = read_order(fields, plan.rank_order);
  plan.virtual_stages = fields.integer("virtual_stages", kChunks, plan.virtual_stages);
  plan.sequence_parallel = fields.boolean("sequence_parallel", plan.sequence_parallel);
  plan.zero_stage = fields.integer("zero_stage", {.min = 0, .max = 3}, plan.zero_stage);
  plan.schedule = fields.text("schedule", plan.schedule);
  plan.micro_batch_size = fields.integer("micro_batch_size", kDegree, plan.micro_batch_size);
  plan.says_recompute = fields.has("recompute");
  read_recompute(fields, plan);
  read_exchanges(fields, plan);
  plan.overlap_grad_reduce = fields.boolean("overlap_grad_reduce", plan.overlap_grad_reduce);
  plan.bucket_size = fields.quantity<Bytes>("bucket_size", plan.bucket_size);
  if (fields.has("bucket_size") && !plan.overlap_grad_reduce)
    fields.reject(
        "bucket_size",
        "needs overlap_grad_reduce: without it gradients are not reduced in buckets; turn "
        "that on, or leave bucket_size out");
  plan.replicas = read_replica_plan(fields);
  plan.experts = read_expert_plan(fields);
  if (fields.child("stage_balance"))
    plan.stage_balance = read_enum(fields, "stage_balance", kStageBalances, StageBalance::kUniform);
  read_servers(fields, problems, plan);
  read_sites(fields, problems, plan);
  read_compression(fields, problems, plan);
  plan.stages = read_stage_plan(fields);
  fields.finish();
  return plan;
}

namespace {

/// What products run in, and how numbers are scaled for them.
void read_precision(Fields& fields, Training& training) {
  std::vector<std::string_view> names;
  for (const Precision& row : precisions()) names.push_back(row.name);
  const auto usual = std::ranges::find(names, name_of(training.precision)) - names.begin();
  const Precision& chosen =
      precisions()[fields.choice("precision", names, static_cast<std::size_t>(usual))];
  training.precision = chosen.dtype;
  NumberFormats& formats = training.formats;
  formats.recipe = chosen.recipe;
  const bool is_scaled = size_of(chosen.dtype) == 1;
  const auto refuse_unless = [&](bool holds, std::string_view key, const std::string& of) {
    const bool is_there = fields.child(key).has_value();
    if (!holds && is_there)
      fields.reject(key, "is for precision " + of + ", and this is " + std::string(chosen.name) +
                             "; leave it out");
    return holds && is_there;
  };
  constexpr std::array<std::string_view, 3> kRecipes = {"delayed", "current", "blockwise"};
  if (refuse_unless(chosen.name == "fp8", "fp8_recipe", "fp8"))
    formats.recipe = static_cast<ScaleRecipe>(fields.choice("fp8_recipe", kRecipes, 0));
  if (refuse_unless(is_scaled, "low_precision_gather", "fp8, mxfp8 and nvfp4"))
    formats.low_precision_gather = fields.boolean("low_precision_gather", false);
  if (refuse_unless(is_scaled, "full_precision_layers", "fp8, mxfp8 and nvfp4"))
    formats.full_precision_layers =
        fields.integer("full_precision_layers", {.min = 0, .max = 1'000'000}, 0);
}

}  // namespace

Training read_training(JsonValue value, Problems& problems) {
  return read_training_of(std::move(value), problems, "");
}

Training read_training_of(JsonValue value, Problems& problems, const std::string& samples) {
  Fields fields(std::move(value), problems);
  Training training;
  training.global_batch_size = fields.integer("global_batch_size", kSequences);
  if (samples.empty())
    training.seq_len = fields.integer("seq_len", kTokens);
  else if (training.seq_len = 1; fields.child("seq_len"))
    fields.reject("seq_len", "says nothing of " + samples + "; leave it out");
  read_precision(fields, training);
  training.optimizer = read_optimizer(fields);
  // Text is the path of a file, which the reader of the scenario opens.
  if (const auto load = fields.child("expert_load"); load && !load->is_string())
    training.expert_load = std::make_shared<const ExpertLoad>(read_expert_load(*load, problems));
  training.smaller_weights = read_smaller_weights(fields, problems);
  fields.finish();
  return training;
}

Traits read_traits(JsonValue value, Problems& problems, const Traits& otherwise) {
  Fields fields(std::move(value), problems);
  Traits traits = otherwise;
  const auto flag = [&](std::string_view key, bool& field) { field = fields.boolean(key, field); };
  flag("flash_attention", traits.flash_attention);
  flag("attention_dropout", traits.attention_dropout);
  traits.stage_balance = read_enum(fields, "stage_balance", kStageBalances, traits.stage_balance);
  flag("scatter_gather_p2p", traits.scatter_gather_p2p);
  flag("p2p_overlap", traits.p2p_overlap);
  flag("interleaves_groups", traits.interleaves_groups);
  flag("p2p_host_wait", traits.p2p_host_wait);
  flag("gathered_inputs_kept", traits.gathered_inputs_kept);
  flag("gather_buffers_resident", traits.gather_buffers_resident);
  flag("tensor_overlap", traits.tensor_overlap);
  flag("fp32_gradients", traits.fp32_gradients);
  flag("fp32_accumulation_copy", traits.fp32_accumulation_copy);
  flag("autograd_accumulation", traits.autograd_accumulation);
  flag("fp32_grad_reduce", traits.fp32_grad_reduce);
  flag("zero_by_tensor", traits.zero_by_tensor);
  flag("grad_norm_clip", traits.grad_norm_clip);
  flag("fused_bias_gelu", traits.fused_bias_gelu);
  flag("fused_norm", traits.fused_norm);
  flag("fused_loss", traits.fused_loss);
  flag("fp32_probabilities", traits.fp32_probabilities);
  flag("stand_in_gradients", traits.stand_in_gradients);
  flag("layer_graphs", traits.layer_graphs);
  traits.vocab_divisor =
      fields.integer("vocab_divisor", {.min = 1, .max = 1'000'000}, traits.vocab_divisor);
  traits.gemm_workspace = fields.quantity<Bytes>("gemm_workspace", traits.gemm_workspace, true);
  fields.finish();
  return traits;
}

}  // namespace stepcast
