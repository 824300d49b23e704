#include "sim/apps/choose/search/bounds/plan_bounds.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/plan/weight_options.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Returns `scenario` without the forward passes of a distillation teacher or of DPO's reference
/// model. The per-layer costs for the lower bounds (PassTable) would otherwise count those layers
/// as layers of the trained model.
Scenario without_teacher(Scenario scenario) {
  Training& training = scenario.training;
  // Removing the teacher replaces the distillation (KL) loss with a cross entropy, which must not
  // cost more.
  if (training.teacher) set_loss_form(training, LossForm::kCompiled);
  training.teacher = nullptr;
  if (!runs_dpo_reference(training)) return scenario;
  Objective objective = *training.objective;
  objective.reference = DpoReference::kPrecomputed;
  training.objective = std::make_shared<Objective>(objective);
  return scenario;
}

/// Returns `scenario` with all layers frozen, if any are. The bounds extrapolate from the first few
/// layers, which must therefore be alike and no more expensive than any other layer.
Scenario with_uniform_freezing(Scenario scenario) {
  std::shared_ptr<const WeightOptions>& weights = scenario.training.smaller_weights;
  if (!weights || weights->frozen_layers == 0 || !is_layer_stack(scenario.model)) return scenario;
  WeightOptions frozen = *weights;
  frozen.frozen_layers = std::numeric_limits<std::int64_t>::max();
  weights = std::make_shared<const WeightOptions>(frozen);
  return scenario;
}

std::optional<Scenario> with_shorter_microbatches(const Scenario& scenario) {
  if (!microbatches_differ(scenario.training)) return std::nullopt;
  Scenario shorter = scenario;
  shorter.training = with_lower_bound_shapes(scenario.training);
  return shorter;
}

std::optional<PassTable> shorter_pass_table(const Scenario& scenario,
                                            const std::optional<Scenario>& shorter,
                                            const std::vector<CostModel>& models,
                                            SharedPasses* shared) {
  if (!shorter) return std::nullopt;
  return std::make_optional<PassTable>(*shorter, models,
                                       shared ? &shared->of(scenario, true) : nullptr);
}

/// Returns the fraction of the layers that are among the first `layers` of their virtual stage.
double recomputed_share(const ModelCut& cut, double layers) {
  double recomputed = 0, all = 0;
  for (const Chunk& chunk : cut.chunks) {
    recomputed += std::min(layers, static_cast<double>(chunk.num_layers));
    all += static_cast<double>(chunk.num_layers);
  }
  return recomputed / std::max(all, 1.0);
}

}  // namespace

PlanBounds::PlanBounds(const Scenario& scenario, SharedPasses* shared)
    : scenario_(with_uniform_freezing(without_teacher(scenario))),
      models_(cost_models(scenario_)),
      cuts_(scenario_),
      shorter_(with_shorter_microbatches(scenario_)),
      passes_(scenario_, models_, shared ? &shared->of(scenario, false) : nullptr),
      shorter_passes_(shorter_pass_table(scenario, shorter_, models_, shared)),
      updates_(scenario_, models_),
      times_(shorter_ ? *shorter_ : scenario_, models_, shorter_ ? *shorter_passes_ : passes_,
             updates_),
      memory_(scenario_, updates_) {
  if (const auto& model = composition_of(scenario.model).text_model) {
    Scenario text = scenario;
    text.model = *model;
    text_ = std::make_unique<PlanBounds>(text);
  }
}

std::int64_t PlanBounds::work() const {
  std::int64_t ops = passes_.lowered_ops() + updates_.lowered_ops() + times_.work();
  if (shorter_passes_) ops += shorter_passes_->lowered_ops();
  if (text_) ops += text_->work();
  return ops;
}

PlanBound PlanBounds::of(const Plan& plan) { return bound_of(plan, false); }

bool PlanBounds::weights_exceed_memory(const Plan& plan) {
  return is_layer_stack(scenario_.model) &&
         memory_.of_weights(plan, cuts_.of(plan)) > kDoesNotFitFrom;
}

PlanBound PlanBounds::bound_of(const Plan& plan, bool has_update) {
  if (!is_layer_stack(scenario_.model))
    return uses_text_bounds(plan) && differs_by_layer(plan.recompute)
               ? of_partly_recomputed(plan, has_update)
               : of_composed_model(plan, has_update);
  const ModelCut& cut = cuts_.of(plan);
  const PlanBound weights{{}, {memory_.of_weights(plan, cut)}};
  if (!weights.may_fit()) return weights;
  if (differs_by_layer(plan.recompute)) return of_partly_recomputed(plan, has_update);
  PlanBound bound{times_.of(plan, cut, has_update),
                  memory_.of(plan, passes_.of(plan), cut, has_update)};
  bound.raise_memory({weights.memory_share});
  return bound;
}

/// Returns the bounds for a plan that recomputes only some layers. The time bound assumes no
/// recomputation, and the memory bound assumes full recomputation. likely_delay and likely_growth
/// estimate how far the real time and memory exceed these bounds, by interpolating with the
/// fraction of recomputed layers.
PlanBound PlanBounds::of_partly_recomputed(Plan plan, bool has_update) {
  const Recompute mode = plan.recompute;
  const auto layers = static_cast<double>(plan.recompute_detail.layers);
  plan.recompute_detail = {};
  plan.recompute = Recompute::kFull;
  const PlanBound full = bound_of(plan, has_update);
  plan.recompute = Recompute::kNone;
  PlanBound bound = bound_of(plan, has_update);
  double share = 1;  // the fraction of the layers that are recomputed
  if (mode == Recompute::kBlock) share = recomputed_share(cuts_.of(plan), layers);
  if (mode == Recompute::kEvery) share = 1 / layers;
  bound.likely_delay += std::max(full.step_time - bound.step_time, Seconds(0)) * share;
  const double likely = std::lerp(bound.likely_memory_share(), full.likely_memory_share(), share);
  // Bound the memory by the smaller of the bounds for full and for no recomputation. Full
  // recomputation is not always smaller: on a stage with one layer, it needs more memory.
  bound.memory_share = std::min(bound.memory_share, full.memory_share);
  // Uniform recomputation in groups of N layers saves one input per group instead of one per layer,
  // so divide the bound by N.
  if (mode == Recompute::kUniform) bound.memory_share /= layers;
  bound.likely_growth = std::max(likely - bound.memory_share, 0.0);
  return bound;
}

std::optional<Plan> PlanBounds::with_layers_recomputed(Plan plan, double memory_share) {
  plan.recompute_detail = {};
  plan.recompute = Recompute::kFull;
  const double least = of(plan).likely_memory_share();
  if (least >= memory_share) return std::nullopt;
  plan.recompute = Recompute::kNone;
  const ModelCut& cut = cuts_.of(plan);
  const double most = of(plan).likely_memory_share(), longest = cut.longest;
  if (most <= memory_share) return std::nullopt;
  // Assume that memory falls linearly with the recomputed layers, from `most` to `least`.
  double layers = 1;
  while (layers < longest && std::lerp(most, least, recomputed_share(cut, layers)) > memory_share)
    ++layers;
  if (layers >= longest) return std::nullopt;
  plan.recompute = Recompute::kBlock;
  plan.recompute_detail.layers = static_cast<std::int64_t>(layers);
  return plan;
}

/// Returns the bounds for a model composed of several components. They are based on kernel times
/// and memory sizes only (WholeModel), and ignore communication and CPU time. For a vision-language
/// model, two results for the language model alone are used as well: its memory bound, and its
/// communication and CPU waits, which become `likely_delay`.
PlanBound PlanBounds::of_composed_model(const Plan& plan, bool has_update) {
  Plan uniform = plan;
  if (differs_by_layer(plan.recompute)) uniform.recompute = Recompute::kNone;
  const WholeModel& whole = passes_.whole_model(uniform);
  const WholeModel& timed = shorter_passes_ ? shorter_passes_->whole_model(uniform) : whole;
  PlanBound bound{times_.of_composed_model(plan, cuts_.of(plan), timed),
                  {memory_.of_composed_model(plan, whole)}};
  if (!uses_text_bounds(plan)) return bound;
  const PlanBound text = text_->bound_of(plan, has_update);
  bound.raise_memory(text);
  bound.likely_delay = std::max(text.step_time - text.compute, Seconds(0)) + text.likely_delay;
  return bound;
}

PlanBound PlanBounds::sharpened(const Plan& plan, PlanBound bound) {
  if (!is_layer_stack(scenario_.model))
    return uses_text_bounds(plan) ? bound_of(plan, true) : bound;
  bound = bound_of(plan, true);
  const Seconds traced = bound.may_fit() ? times_.traced_step(plan, cuts_.of(plan)) : Seconds(0);
  if (traced <= bound.step_time) return bound;
  bound.step_time = traced;
  bound.line = BoundLine::kPipeline;
  return bound;
}

}  // namespace stepcast
