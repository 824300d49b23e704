#include "sim/apps/choose/search/bounds/shared_passes.h"

#include "sim/apps/choose/search/economies.h"

namespace stepcast {

UntimedPasses& SharedPasses::of(const Scenario& scenario, bool is_shorter) {
  if (!first_) first_ = scenario;
  // Copy the plan so that settings_between() ignores it. Scenarios that differ only in their plans
  // can share a cache, because its entries are keyed by plan.
  first_->plan = scenario.plan;
  std::vector<std::string> settings = settings_between(*first_, scenario);
  // The GPU decides on the transposed copies of FP8 tensors, so no setting describes them.
  const Training& training = scenario.training;
  if (size_of(training.precision) == 1 && training.formats.transposed_copies)
    settings.emplace_back("transposed_copies");
  return passes_[{std::move(settings), is_shorter}];
}

}  // namespace stepcast
