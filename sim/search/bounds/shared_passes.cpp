#include "sim/search/bounds/shared_passes.h"

#include "sim/search/economies.h"

namespace stepcast {

UntimedPasses& SharedPasses::of(const Scenario& scenario, bool is_shorter) {
  if (!first_) first_ = scenario;
  first_->plan = scenario.plan;  // The plan is in the key of each entry.
  return passes_[{settings_between(*first_, scenario), is_shorter}];
}

}  // namespace stepcast
