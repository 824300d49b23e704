#include "sim/apps/choose/search/bounds/shared_passes.h"

#include "sim/apps/choose/search/economies.h"

namespace stepcast {

UntimedPasses& SharedPasses::of(const Scenario& scenario, bool is_shorter) {
  if (!first_) first_ = scenario;
  // Copy the plan so that settings_between() ignores it. Scenarios that differ only in their plans
  // can share a cache, because its entries are keyed by plan.
  first_->plan = scenario.plan;
  return passes_[{settings_between(*first_, scenario), is_shorter}];
}

}  // namespace stepcast
