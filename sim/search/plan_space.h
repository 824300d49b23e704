// Enumerates the plans for a model and a number of GPUs. Plans that lower to the same programs are
// equivalent, and only one of them is visited. check_plan() and check_framework() decide what can
// run; no rule is duplicated here.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "sim/plan/rules/schedule_rules.h"
#include "sim/scenario/scenario.h"
#include "sim/search/plan_pattern.h"
#include "sim/search/search_axes.h"

namespace stepcast {

/// Returns the normal form of `plan`, which all plans that give the same per-rank programs share.
/// Only fields that a PlanPattern can set change.
Plan canonical(Plan plan, const Scenario& scenario);

/// Returns whether `plan`, which must be canonical(), matches the partial plan `pattern`: setting
/// the pattern's fields gives an equivalent plan.
bool matches(const PlanPattern& pattern, const Plan& plan, const Scenario& scenario);

/// The choices that determine the operators of a layer.
enum LayerAxis : std::uint8_t {
  kTpAxis,
  kCpAxis,
  kEpAxis,
  kMicrobatchAxis,  ///< This is the last axis whose values are sizes in ascending order.
  kExchangeAxis,
  kEtpAxis,
  kDispatcherAxis,
  kRecomputeAxis,
  kShardingAxis,
  kShardGroupAxis,
  kTpOverlapAxis,
  kNumLayerAxes,
};
/// A family holds the plans whose layers are identical; they differ in their pipelines. It is given
/// by the index of a value on each LayerAxis.
using PlanFamily = std::array<std::uint8_t, kNumLayerAxes>;

class PlanSpace {
 public:
  /// Keeps references to all arguments.
  PlanSpace(const Scenario& scenario, const PlanPattern& pattern, const OptionalSearchAxes& axes);

  /// Calls `visit` for each canonical() plan of `family` that can run, ignoring memory, and matches
  /// the pattern. A plan with Recompute::kToFit leaves the number of layers to the caller. Not
  /// visited: gpipe and split backward passes without a pipeline, which only need more memory.
  void for_each_plan(const PlanFamily& family, const std::function<void(const Plan&)>& visit) const;

  /// Advances `family`, which starts as all zeros, to the next one. Returns false after the last.
  bool next(PlanFamily& family) const;
  /// Returns the families from which to explore: the usual ones for each tp and cp.
  std::vector<PlanFamily> starting_points() const;
  /// Returns `family` with one axis set to `value`, and the axes that then do not apply reset.
  PlanFamily moved(PlanFamily family, std::size_t axis, std::size_t value) const;
  /// Returns the values that are one move away from `value`: for sizes the adjacent ones and those
  /// within a factor of two, otherwise all.
  std::vector<std::size_t> values_near(std::size_t axis, std::size_t value) const;

  /// Returns the plans that differ from `plan` in one switch that for_each_plan() does not vary.
  std::vector<Plan> with_one_switch_changed(const Plan& plan) const;

 private:
  using Visit = std::function<void(const Plan&)>;

  void choose_degrees();
  void choose_techniques();
  /// Returns whether the pattern sets `field`.
  bool pins(std::string_view field) const;
  PlanFamily normalized(PlanFamily family) const;
  Plan layer_plan(const PlanFamily& family) const;
  bool has_plans(const PlanFamily& family) const;
  const std::shared_ptr<const StagePlan>& layout_of(std::int64_t chunks) const;
  /// Returns `plan` with each schedule, number of virtual stages and layout.
  std::vector<Plan> pipelines(Plan plan) const;
  /// Returns `plan` with each setting of the data-parallel switches, the preferred one first.
  std::vector<Plan> switch_settings(const Plan& plan) const;
  bool is_member(const Plan& plan) const;
  void visit_grid(const Plan& plan, const Visit& visit) const;

  const Scenario& scenario_;
  const PlanPattern& pattern_;
  const OptionalSearchAxes& axes_;
  std::array<std::vector<std::int64_t>, kNumLayerAxes> values_;
  std::vector<RecomputeChoice> recomputes_;  ///< The values of kRecomputeAxis index this.
  std::int64_t head_in_layers_ = 0;
  mutable std::map<std::int64_t, std::shared_ptr<const StagePlan>> layouts_;  ///< by virtual stages
};

/// Calls `visit` for each plan of each family of a PlanSpace, in an order that does not change.
void for_each_plan(const Scenario& scenario, const PlanPattern& pattern,
                   const OptionalSearchAxes& techniques,
                   const std::function<void(const Plan&)>& visit);

}  // namespace stepcast
