// Lower bounds on a plan's step time and memory, computed without generating its full program.
// time_bounds.h and memory_bounds.h give the derivations, and sim/apps/choose/search/README.md
// lists the cases in which the bounds are loose.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "sim/apps/choose/search/bounds/memory_bounds.h"
#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/apps/choose/search/bounds/time_bounds.h"
#include "sim/predict/stage_memory.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct PlanBound : TimeBound, MemoryBound {
  bool may_fit() const { return memory_share <= kDoesNotFitFrom; }
};

class PlanBounds {
 public:
  /// Prepares lower bounds for candidate plans of `scenario`; scenario.plan is ignored. `shared` is
  /// an optional cache that searches on different clusters can share.
  explicit PlanBounds(const Scenario& scenario, SharedPasses* shared = nullptr);
  PlanBounds(const PlanBounds&) = delete;

  /// Returns lower bounds on the step time and memory of `plan`, which must be canonical() and pass
  /// check_plan(). The time bound is 0 if the weights alone do not fit in memory. This function
  /// runs fastest when consecutive calls have the same parallel degrees.
  PlanBound of(const Plan& plan);

  /// Returns whether the weights, gradients and optimizer state of `plan` alone do not fit in
  /// memory. Only the plan's parallel degrees and its schedule have to be valid.
  bool weights_exceed_memory(const Plan& plan);

  /// Tightens `bound`, the lower bound that of() returned for `plan`. Adds the optimizer step, and
  /// evaluates the pipeline's passes and messages one by one. This costs about as much as a hundred
  /// calls of of().
  PlanBound sharpened(const Plan& plan, PlanBound bound);

  /// Returns `plan` with the first N layers of each virtual stage recomputed. N is the smallest
  /// number with which the plan is expected to need at most the fraction `memory_share` of GPU
  /// memory. Returns nothing if N would be zero or all layers.
  std::optional<Plan> with_layers_recomputed(Plan plan, double memory_share);

  /// Returns the number of ops generated or evaluated so far, a machine-independent measure of the
  /// time spent on lower bounds.
  std::int64_t work() const;

 private:
  /// Returns lower bounds on the step time and memory of `plan`. If `has_update` is set, they
  /// include the optimizer step and the buffers that persist across steps.
  PlanBound bound_of(const Plan& plan, bool has_update);
  PlanBound of_partly_recomputed(Plan plan, bool has_update);
  PlanBound of_composed_model(const Plan& plan, bool has_update);
  bool uses_text_bounds(const Plan& plan) const { return text_ && plan.pp == 1 && !plan.stages; }

  const Scenario scenario_;
  const std::vector<CostModel> models_;
  CutTable cuts_;
  /// A copy of `scenario_` with shorter-than-average microbatches, used for the time bounds. It is
  /// set only if microbatches differ in sequence length. The memory bounds still use `scenario_`,
  /// whose programs are built for the largest microbatch.
  const std::optional<Scenario> shorter_;
  PassTable passes_;
  std::optional<PassTable> shorter_passes_;
  UpdateTable updates_;
  TimeBounds times_;
  MemoryBounds memory_;
  /// For a vision-language model, the bounds of its text model alone. Null for other models.
  std::unique_ptr<PlanBounds> text_;
};

}  // namespace stepcast
