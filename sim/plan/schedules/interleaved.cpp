#include <algorithm>
#include <string>

#include "sim/base/error.h"
#include "sim/plan/schedules/generators.h"

namespace stepcast {
namespace {

/// Returns the stage's k-th forward or k-th backward pass. Microbatches run in groups of `group`;
/// the last group may be smaller. Each group runs through all of the stage's model chunks (virtual
/// stages) before the next group starts. Backward passes visit the chunks in reverse order.
Action nth(const StagePosition& at, std::uint32_t group, Pass pass, std::uint32_t k) {
  const std::uint32_t first = k / (group * at.chunks) * group;
  const std::uint32_t size = std::min(group, at.microbatches - first),
                      place = k - first * at.chunks;
  const std::uint32_t chunk = place / size;
  return {.pass = pass,
          .chunk = pass == Pass::kForward ? chunk : at.chunks - 1 - chunk,
          .microbatch = first + place % size};
}

/// Returns the number of warm-up forward passes that run before the first backward pass.
///
/// at.group == 0 selects Megatron-LM's behavior until 2024: if there are as many microbatches as
/// stages, all forward passes run first. If each forward pass is overlapped with a backward pass,
/// one more warm-up pass is needed, so that the inputs of both are ready (Megatron-LM's
/// combined_1f1b.py).
std::uint32_t warm_up_passes(const StagePosition& at, std::uint32_t group) {
  const std::uint32_t total = at.microbatches * at.chunks;
  if (at.group == 0 && at.microbatches == at.stages) return total;
  return std::min(total,
                  (at.stages - at.stage - 1) * 2 + (at.chunks - 1) * group + (at.in_pairs ? 1 : 0));
}

}  // namespace

std::vector<Action> interleaved(const StagePosition& at) {
  if (at.chunks > 1 && at.group == 0 && at.microbatches % at.stages != 0)
    throw Error(ErrorKind::kUnsupported,
                "the interleaved schedule needs a number of microbatches (" +
                    std::to_string(at.microbatches) + ") that is a multiple of pp (" +
                    std::to_string(at.stages) +
                    "); change global_batch_size, or set virtual_stages to 1");
  if (at.chunks == 1) return one_f_one_b(at);
  const std::uint32_t group = at.group > 0 ? at.group : at.stages;
  const std::uint32_t total = at.microbatches * at.chunks, warm_up = warm_up_passes(at, group);
  std::vector<Action> actions;
  actions.reserve(2 * total);
  std::uint32_t forward = 0, backward = 0;
  while (forward < warm_up) actions.push_back(nth(at, group, Pass::kForward, forward++));
  while (backward < total) {
    if (forward < total) {
      actions.push_back(nth(at, group, Pass::kForward, forward++));
      // Batch the sends and receives of the forward and the backward pass into one exchange after
      // both. Separate exchanges could deadlock: every stage might block on a send whose receive is
      // posted one pass later.
      actions.back().exchanges_with_next = true;
      actions.back().one_with_next = at.in_pairs;
    }
    actions.push_back(nth(at, group, Pass::kBackward, backward++));
  }
  return actions;
}

}  // namespace stepcast
