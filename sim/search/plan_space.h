// Enumerates every plan that lowering supports for a model and a number of GPUs. Plans that lower
// to the same programs are equivalent, and only one of them is visited. check_plan()
// (plan/rules/feasibility.h) decides what is feasible; no rule is duplicated here.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "sim/plan/rules/schedule_rules.h"
#include "sim/scenario/scenario.h"
#include "sim/search/plan_pattern.h"

namespace stepcast {

/// Selects the optional techniques that a plan search tries: those that not every training
/// framework has, and that take longest to simulate.
struct OptionalSearchAxes {
  bool context_parallel = true;
  bool shared_gradients = true;  ///< zero_stage 2 and 3, and HSDP within a node
  bool split_backward = true;    ///< zero-bubble schedules

  static OptionalSearchAxes none() { return {false, false, false}; }
  /// Enables the techniques that `plan` uses.
  void add(const Plan& plan);
};

/// Returns the normal form of `plan`, which all plans that give the same per-rank programs share.
/// Only fields that a PlanPattern can set change.
Plan canonical(Plan plan, const Scenario& scenario);

/// Returns whether `plan`, which must be canonical(), matches the partial plan `pattern`: setting
/// the pattern's fields gives an equivalent plan.
bool matches(const PlanPattern& pattern, const Plan& plan, const Scenario& scenario);

/// Returns the plan fields that apply to the scenario but that no search varies: all plans have the
/// scenario's values for them.
std::vector<std::string_view> fields_not_searched(const Scenario& scenario);

/// Calls `visit` for each canonical() plan that is feasible on the scenario's GPUs, ignoring
/// memory, matches `pattern` and uses no optional technique outside `techniques`. Plans on the same
/// grid (tp, cp, pp, dp) come one after the other, in an order that does not change. Not visited:
/// gpipe and split backward passes without a pipeline, which do the same work with more memory.
void for_each_plan(const Scenario& scenario, const PlanPattern& pattern,
                   const OptionalSearchAxes& techniques,
                   const std::function<void(const Plan&)>& visit);

}  // namespace stepcast
