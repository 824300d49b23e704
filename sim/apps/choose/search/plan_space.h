// Enumerates the plans for a model and a number of GPUs. Plans that lower to the same programs are
// equivalent, and only one of them is visited. check_plan() and check_framework() decide what can
// run; no rule is duplicated here.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "sim/apps/choose/search/plan_pattern.h"
#include "sim/apps/choose/search/search_axes.h"
#include "sim/model/parts.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the normal form of `plan`: all plans that produce identical per-rank programs have the
/// same normal form. Only the fields that a partial plan (PlanPattern) can set are changed.
Plan canonical(Plan plan, const Scenario& scenario);

/// Returns whether `plan` matches the partial plan `pattern`, meaning that applying the pattern's
/// values to `plan` gives an equivalent plan. `plan` must be in canonical() form.
bool matches(const PlanPattern& pattern, const Plan& plan, const Scenario& scenario);

/// The dimensions of the plan search space that determine a layer's kernels and collectives, such
/// as tp, the microbatch size and recomputation.
enum LayerAxis : std::uint8_t {
  kTpAxis,
  kCpAxis,
  kEpAxis,
  /// The values of the axes from kTpAxis to kMicrobatchAxis are sizes, sorted in ascending order.
  /// values_near() relies on this order to find similar sizes.
  kMicrobatchAxis,
  kExchangeAxis,
  kEtpAxis,
  kDispatcherAxis,
  kRecomputeAxis,
  kShardingAxis,
  kShardGroupAxis,
  kTpOverlapAxis,
  kOffloadAxis,
  kActivationOffloadAxis,
  kNumLayerAxes,
};
/// A plan family: the parallelism plans that have identical layers and differ in their pipelines.
/// For each search dimension (LayerAxis), the array holds the index of the chosen value.
using PlanFamily = std::array<std::uint8_t, kNumLayerAxes>;

class PlanSpace {
 public:
  using Visit = std::function<void(const Plan&)>;
  using PlanTest = std::function<bool(const Plan&)>;

  /// Creates the space of parallelism plans for `scenario` that match the partial plan `pattern`.
  /// `axes` selects the optional optimizations to search. Keeps references to all arguments.
  PlanSpace(const Scenario& scenario, const PlanPattern& pattern, const OptionalSearchAxes& axes);

  /// Calls `visit` for each plan of `family` (plans that differ only in their pipelines) that
  /// matches the partial plan and is valid, ignoring memory. Plans are in canonical() form. For a
  /// plan with Recompute::kToFit, the caller must choose the number of recomputed layers. With pp =
  /// 1, GPipe and schedules that split backward passes are skipped, because they would only use
  /// more memory.
  ///
  /// Most plans of a large model cannot hold its weights, and checking their rules takes longer
  /// than finding that out. A plan for which `is_too_large` returns true is therefore visited if
  /// its parallel degrees and its schedule are valid, without a check of their combination.
  void for_each_plan(const PlanFamily& family, const Visit& visit,
                     const PlanTest& is_too_large = {}) const;

  /// Advances `family`, one combination of layer settings (tp, cp, ep, ...), to the next
  /// combination. Start with all zeros. Returns false after the last combination.
  bool next(PlanFamily& family) const;
  /// Returns the combinations of layer settings (plan families) at which a search starts: the usual
  /// settings for each tp, and for each cp or only the smallest.
  std::vector<PlanFamily> starting_points(bool has_every_cp) const;
  /// Returns the family that is nearest to `plan`, which may be for another number of GPUs.
  PlanFamily family_like(const Plan& plan) const;
  /// Returns a copy of `family`, a combination of layer settings, in which the setting `axis` (such
  /// as tp) has the value with index `value`. Settings that no longer apply are reset.
  PlanFamily moved(PlanFamily family, std::size_t axis, std::size_t value) const;
  /// Returns the values of the plan setting `axis` that a search tries after `value`. All values
  /// are given as indices. For a size such as tp, the result has the next smaller and larger sizes,
  /// and any within a factor of two. For other settings, it has every other value.
  std::vector<std::size_t> values_near(std::size_t axis, std::size_t value) const;

  /// Returns the variants of `plan` that each change one minor option, such as
  /// reshard_after_forward or overlap_param_gather. for_each_plan() does not enumerate these
  /// options.
  std::vector<Plan> with_one_switch_changed(const Plan& plan) const;

  /// Returns the variants of `plan` without TP overlap, and with the plain all-to-all dispatcher.
  std::vector<Plan> with_one_option_off(const Plan& plan) const;

  /// Adapts `plan`, which was chosen for a different GPU count, to this scenario by adjusting its
  /// data-parallel size and microbatch size. Returns nullopt if the result is not in this search
  /// space.
  std::optional<Plan> resized(Plan plan) const;

 private:
  void choose_degrees();
  void choose_techniques();
  void choose_offload();
  /// Returns whether the user's partial plan (PlanPattern) fixes the plan field `field`.
  bool pins(std::string_view field) const;
  /// Returns the index of the largest size of `axis` that is at most `most`, or else 0.
  std::size_t at_most(LayerAxis axis, std::int64_t most) const;
  PlanFamily normalized(PlanFamily family) const;
  /// Returns a Plan with the layer settings (tp, cp, ep, ...) that all plans of `family` share, or
  /// nullopt if the family has no plans.
  std::optional<Plan> layer_plan(const PlanFamily& family) const;
  bool has_plans(const PlanFamily& family) const;
  const std::shared_ptr<const StagePlan>& layout_of(std::int64_t chunks) const;
  /// Returns the variants of `plan` for each pipeline schedule, number of virtual stages and layer
  /// layout.
  std::vector<Plan> pipelines(Plan plan) const;
  /// Returns the variants of `plan` for the combinations of sequence parallelism, ZeRO-1 and
  /// overlap of data-parallel communication. The preferred variant comes first.
  std::vector<Plan> switch_settings(const Plan& plan) const;
  bool is_feasible(const Plan& plan) const;
  bool is_listed(const Plan& plan) const;
  bool is_member(const Plan& plan) const;
  void visit_grid(const Plan& plan, const Visit& visit, const PlanTest& is_too_large) const;

  const Scenario& scenario_;
  const PlanPattern& pattern_;
  const OptionalSearchAxes& axes_;
  const std::vector<LayerType> layers_;
  std::array<std::vector<std::int64_t>, kNumLayerAxes> values_;
  /// Candidate recomputation modes, indexed by the values of kRecomputeAxis.
  std::vector<RecomputeChoice> recomputes_;
  std::int64_t head_in_layers_ = 0;
  /// A cache of balanced layer layouts, keyed by the number of virtual stages.
  mutable std::map<std::int64_t, std::shared_ptr<const StagePlan>> layouts_;
  /// A cache of the results of pipelines(), keyed by the numbers of stages and microbatches.
  mutable std::map<std::pair<std::int64_t, std::int64_t>, std::vector<Plan>> pipelines_;
};

/// Calls `visit` for every parallelism plan that a search considers for `scenario`, in a
/// deterministic order. The plans match the partial plan `pattern`, and `techniques` selects the
/// optional optimizations that they may use.
void for_each_plan(const Scenario& scenario, const PlanPattern& pattern,
                   const OptionalSearchAxes& techniques,
                   const std::function<void(const Plan&)>& visit);

}  // namespace stepcast
