#include <algorithm>

#include "sim/plan/schedules/generators.h"

namespace stepcast {
namespace {

/// Returns a stage's passes in the zero-bubble schedule ZB-H1 (`depth` 1) or ZB-H2 (`depth` 2).
/// These are 1F1B with `depth` times as many warm-up passes, and stage s defers its weight
/// gradients by depth * s backward passes.
std::vector<Action> zb_h(const StagePosition& at, std::uint32_t depth) {
  const std::uint32_t warm_up = std::min(depth * (at.stages - at.stage - 1), at.microbatches);
  std::vector<Action> actions;
  actions.reserve(3 * at.microbatches);
  std::uint32_t forward = 0, backward = 0, weights = 0;
  while (forward < warm_up) actions.push_back({Pass::kForward, 0, forward++});
  while (backward < at.microbatches) {
    if (forward < at.microbatches) actions.push_back({Pass::kForward, 0, forward++});
    actions.push_back({Pass::kBackward, 0, backward++});
    if (backward > depth * at.stage) actions.push_back({Pass::kWeights, 0, weights++});
  }
  while (weights < at.microbatches) actions.push_back({Pass::kWeights, 0, weights++});
  return actions;
}

}  // namespace

std::vector<Action> zb_h1(const StagePosition& at) { return zb_h(at, 1); }
std::vector<Action> zb_h2(const StagePosition& at) { return zb_h(at, 2); }

}  // namespace stepcast
