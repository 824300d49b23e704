#include <algorithm>

#include "sim/plan/schedules/generators.h"
#include "sim/plan/schedules/pass_list.h"

namespace stepcast {
std::vector<Action> zb_v(const StagePosition& at) {
  using enum Pass;
  const std::uint32_t before = at.stage, behind = at.stages - at.stage;
  // Filling the V-shaped pipeline takes 2 * stages - 1 microbatches, so generate the order for at
  // least that many. If the step has fewer, PassList drops the passes of the extra microbatches.
  const std::uint32_t count = std::max(at.microbatches, 2 * at.stages - 1);
  PassList list(at.microbatches);
  for (std::uint32_t i = 0; i < 2 * behind - 1; ++i) list.add(kForward, 0);
  for (std::uint32_t i = 0; i < before; ++i) {
    list.add(kForward, 1);
    list.add(kForward, 0);
  }
  const auto whole = [&](std::uint32_t chunk) {
    list.add(kBackward, chunk);
    list.add(kWeights, chunk);
  };
  for (std::uint32_t i = 0; i < behind; ++i) {
    list.add(kForward, 1);
    whole(1);
  }
  while (list.count(kForward, 1) < count) {
    if (list.count(kForward, 0) < count) list.add(kForward, 0);
    whole(0);
    list.add(kForward, 1);
    whole(1);
  }
  for (std::uint32_t i = 0; i < before; ++i) {
    list.add(kBackward, 0);
    list.add(kBackward, 1);
  }
  for (std::uint32_t i = 0; i < behind; ++i) whole(0);
  for (const std::uint32_t chunk : {1u, 0u})
    while (list.count(kWeights, chunk) < count) list.add(kWeights, chunk);
  return list.take();
}

}  // namespace stepcast
