#include "sim/search/bounds/shared_passes.h"

#include "sim/search/economies.h"

namespace stepcast {

UntimedPasses& SharedPasses::of(const Scenario& scenario, bool is_shorter) {
  if (!first_) first_ = scenario;
  // Exclude the plan from the comparison below, because the entries within each cache are already
  // keyed by plan.
  first_->plan = scenario.plan;
  return passes_[{settings_between(*first_, scenario), is_shorter}];
}

}  // namespace stepcast
