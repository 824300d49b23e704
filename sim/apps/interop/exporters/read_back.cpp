#include "sim/apps/interop/exporters/read_back.h"

#include <string>

#include "sim/frameworks/framework_check.h"
#include "sim/lowering/pipeline/stage_layout.h"
#include "sim/model/model_fields.h"
#include "sim/plan/fields/fields.h"

namespace stepcast {
namespace {

std::vector<PartLayers> stages_under(const Model& model, const Plan& plan, StageBalance balance) {
  std::vector<PartLayers> stages;
  for (const Chunk& chunk : cut_model(model, plan, plan.stage_balance.value_or(balance)))
    stages.push_back({chunk.embedding, chunk.num_layers, chunk.head});
  return stages;
}

void normalize_recompute(Plan& plan, const Model& model) {
  EnumSet<LayerModule>& modules = plan.recompute_detail.modules;
  if (modules.contains(LayerModule::kMlp))
    for (const LayerModule half : {LayerModule::kDenseMlp, LayerModule::kMoe}) modules.insert(half);
  modules.erase(LayerModule::kMlp);
  if (!model.experts.are_used()) modules.erase(LayerModule::kMoe);
  if (plan.recompute == Recompute::kModules && modules.empty()) plan.recompute = Recompute::kNone;
  if (plan.recompute == Recompute::kModules &&
      modules == EnumSet<LayerModule>{LayerModule::kCoreAttention})
    plan.recompute = Recompute::kSelective;
  if ((plan.recompute == Recompute::kUniform || plan.recompute == Recompute::kEvery) &&
      plan.recompute_detail.layers == 1)
    plan.recompute = Recompute::kFull;
}

/// Returns `plan` in a canonical form, so that equivalent plans compare equal. The assignment of
/// layers to stages is removed, because it is compared separately.
Plan normalized_plan(Plan plan, const Scenario& scenario) {
  ReplicaPlan& replicas = plan.replicas;
  StagePlan stages;
  stages.microbatch_group_size = field_access::to_read(plan.stages).microbatch_group_size;
  stages.post_validation = field_access::to_read(plan.stages).post_validation;
  plan.stages = std::make_shared<const StagePlan>(std::move(stages));
  plan.stage_balance.reset();
  plan.sequence_parallel &= plan.tp > 1;
  if (plan.tp_overlap < TensorOverlap::kPipelined) plan.tp_overlap.reset();
  if (plan.experts.tensor_ranks == plan.tp) plan.experts.tensor_ranks = 0;
  if (replicas.shard_group == plan.dp * plan.cp) replicas.shard_group = 0;
  if (plan.overlap_grad_reduce && replicas.bucket_elements == 0)
    replicas.bucket_elements = gradient_bucket_elements(scenario);
  plan.bucket_size = Plan().bucket_size;
  replicas.reshard_root &= replicas.reshard_after_forward;
  // Reset these fields so that the comparison ignores them. The frameworks have no settings for
  // them, and the earlier export checks have verified that their values match the framework's
  // behavior.
  replicas.grad_buckets = GradBuckets::kEveryChunk;
  replicas.defer_grad_sync.reset();
  replicas.reshard_after_backward.reset();
  normalize_recompute(plan, scenario.model);
  return plan;
}

/// Returns `model` in a canonical form, so that models that are equivalent at sequence length
/// `seq_len` compare equal.
Model normalized_model(Model model, std::int64_t seq_len) {
  model.name.clear();
  model.vision.reset();
  model.modules.clear();
  model.fp32_norm = model.has_zero_centered_norms();  // Precision alone changes no weight.
  model.allows_dropout = true;
  model.parallel_residual = false;
  model.activation_tensors = 0;
  model.experts.scales_inputs = false;
  model.layer_runs = listed_layers_of(model);
  model.ffn_hidden_size = model.experts.dense_layers = 0;
  model.experts.every = 1;
  for (LayerRun& layer : model.layer_runs) {
    if (layer.experts || !layer.mlp) layer.ffn_hidden_size = 0;
    if (layer.mixer != Mixer::kAttention) layer.rotary = true;
    if (layer.chunk >= seq_len) layer.chunk = 0;
  }
  return model;
}

/// Returns `training` in a canonical form for comparison. Fills in the defaults of the software
/// stack, and removes the fields that describe the data (sequence lengths and expert load).
Training normalized_training(Training training, const Traits& traits) {
  const Traits own = traits_for(training, traits);
  if (!training.loss) training.loss = own.fused_loss ? Loss::kFused : Loss::kPlain;
  training.formats.gradients = own.fp32_gradients ? StateDtype::kFp32 : StateDtype::kBf16;
  training.formats.moments =
      training.formats.has_half_moments() ? StateDtype::kBf16 : StateDtype::kFp32;
  if (training.optimizer == "adam_8bit") training.formats.moments.reset();
  if (training.optimizer == "adamw") training.optimizer = "adam";
  training.loss_form.reset();  // The script's heading names a form that the framework lacks.
  training.expert_load.reset();
  training.lengths.reset();
  return training;
}

}  // namespace

void raise_if_not_exportable(const Scenario& scenario, std::vector<Problem> problems) {
  if (problems.empty()) return;
  for (Problem& problem : problems) problem.file = scenario.file;
  throw Error(ErrorKind::kUnsupported, std::move(problems));
}

std::int64_t gradient_bucket_elements(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  if (plan.replicas.bucket_elements > 0) return plan.replicas.bucket_elements;
  const bool in_fp32 = traits_for(scenario.training, scenario.traits).fp32_grad_reduce ||
                       size_of(scenario.training.precision) == 4;
  const std::int64_t element_size = in_fp32 ? 4 : 2;
  return (plan.bucket_size.value() + element_size - 1) / element_size;
}

std::vector<PartLayers> virtual_stages_of(const Scenario& scenario) {
  return stages_under(scenario.model, scenario.plan, scenario.traits.stage_balance);
}

std::string first_model_difference(const Scenario& scenario, const Model& model) {
  const std::int64_t seq_len = scenario.training.seq_len;
  return first_difference(model_fields(), normalized_model(scenario.model, seq_len),
                          normalized_model(model, seq_len));
}

void check_read_back(const Scenario& scenario, FrameworkRun imported, std::string_view framework) {
  const auto require_same = [&](const std::string& object, const std::string& field) {
    if (field.empty()) return;
    raise_if_not_exportable(
        scenario, {{.path = object + "." + field,
                    .message = ": no setting of " + std::string(framework) + " can specify this",
                    .unsupported = true}});
  };
  Plan& plan = imported.plan;
  plan.dp = scenario.plan.dp;
  if (imported.shard_groups > 1)
    plan.replicas.shard_group = plan.dp * plan.cp / imported.shard_groups;
  require_same("model", first_model_difference(scenario, imported.model));
  require_same("plan", first_difference(plan_fields(), normalized_plan(scenario.plan, scenario),
                                        normalized_plan(plan, scenario)));
  if (stages_under(scenario.model, plan, StageBalance::kUniform) != virtual_stages_of(scenario))
    require_same("plan", "pipeline_layout");
  require_same(
      "training",
      first_difference(training_fields(), normalized_training(scenario.training, scenario.traits),
                       normalized_training(imported.training, scenario.traits)));
}

}  // namespace stepcast
