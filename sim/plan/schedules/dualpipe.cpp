#include <deque>

#include "sim/base/error.h"
#include "sim/plan/schedules/generators.h"
#include "sim/plan/schedules/pass_list.h"

namespace stepcast {
namespace {

/// Generates the eight phases of the DualPipe schedule for one stage, which holds two model chunks.
/// Each chunk processes `microbatches` microbatches.
///
/// A microbatch first passes through chunk 0 of several stages, and then through chunk 1. `before`
/// and `behind` are the numbers of stages that run its chunk 0 before and after this stage.
std::vector<Action> eight_steps(std::uint32_t before, std::uint32_t behind,
                                std::uint32_t microbatches, PassList list) {
  using enum Pass;
  std::deque<std::uint32_t> waiting;  // the chunks whose weight gradients are deferred
  const auto repeat = [](std::uint32_t times, auto step) {
    for (std::uint32_t i = 0; i < times; ++i) step(i);
  };
  const auto whole = [&](std::uint32_t chunk) {
    list.add(kBackward, chunk, true);
    list.add(kWeights, chunk);
  };
  const auto inputs = [&](std::uint32_t chunk) {
    list.add(kBackward, chunk);
    waiting.push_back(chunk);
  };
  const auto weights = [&] {
    list.add(kWeights, waiting.front());
    waiting.pop_front();
  };
  const auto pair = [&](std::uint32_t forward, std::uint32_t backward) {
    list.add(kForward, forward, true);
    whole(backward);
  };
  repeat(2 * behind, [&](auto) { list.add(kForward, 0); });
  repeat(before + 1, [&](auto) {
    list.add(kForward, 0);
    list.add(kForward, 1);
  });
  repeat(behind, [&](auto) {
    inputs(1);
    weights();
    list.add(kForward, 1);
  });
  repeat(microbatches - 2 * behind - before - 1, [&](std::uint32_t i) {
    if (i == 0 && behind == 0) {
      // On the last stage of model chunk 0, run the first forward and backward passes of this loop
      // separately. If they were overlapped as a pair, each would only delay the other.
      list.add(kForward, 0);
      whole(1);
    } else {
      pair(0, 1);
    }
    pair(1, 0);
  });
  repeat(behind, [&](auto) {
    whole(1);
    pair(1, 0);
  });
  repeat(2 * (before + 1), [&](std::uint32_t i) {
    const std::uint32_t chunk = i % 2 == 0 ? 1 : 0;
    i <= before ? whole(chunk) : inputs(chunk);
  });
  repeat(behind, [&](auto) {
    weights();
    inputs(0);
  });
  while (!waiting.empty()) weights();
  return list.take();
}

}  // namespace

std::vector<Action> dualpipe_v(const StagePosition& at) {
  STEPCAST_CHECK(at.microbatches >= 2 * at.stages, "dualpipe_v needs two microbatches a stage");
  return eight_steps(at.stage, at.stages - at.stage - 1, at.microbatches,
                     PassList(at.microbatches));
}

std::vector<Action> dualpipe(const StagePosition& at) {
  STEPCAST_CHECK(at.microbatches >= 2 * at.stages && at.microbatches % 2 == 0 && at.stages % 2 == 0,
                 "dualpipe needs even numbers, and two microbatches a stage");
  const std::uint32_t half = at.microbatches / 2;
  const bool mirrored = at.stage >= at.stages / 2;
  const std::uint32_t before = mirrored ? at.stages - 1 - at.stage : at.stage;
  // DualPipe is bidirectional: half of the microbatches enter the pipeline at the first stage, and
  // the other half at the last stage.
  return eight_steps(before, at.stages / 2 - before - 1, half,
                     PassList(half, {mirrored ? half : 0, mirrored ? 0 : half}));
}

}  // namespace stepcast
