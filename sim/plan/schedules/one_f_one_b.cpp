#include <algorithm>

#include "sim/plan/schedules/generators.h"

namespace stepcast {

std::vector<Action> one_f_one_b(const StagePosition& at) {
  // The warm-up has one forward pass per later stage. With `in_pairs`, one microbatch's forward
  // pass overlaps with another's backward pass. Such a pair cannot start until both of its inputs
  // have arrived, so the warm-up must put twice as many microbatches in flight.
  const std::uint32_t behind = at.stages - at.stage - 1;
  const std::uint32_t warm_up = std::min(at.in_pairs ? 2 * behind + 1 : behind, at.microbatches);
  std::vector<Action> actions;
  actions.reserve(2 * at.microbatches);
  std::uint32_t forward = 0, backward = 0;
  while (forward < warm_up) actions.push_back({Pass::kForward, 0, forward++});
  while (backward < at.microbatches) {
    if (forward < at.microbatches)
      actions.push_back({.pass = Pass::kForward,
                         .chunk = 0,
                         .microbatch = forward++,
                         .one_with_next = at.in_pairs});
    actions.push_back({Pass::kBackward, 0, backward++});
  }
  return actions;
}

}  // namespace stepcast
