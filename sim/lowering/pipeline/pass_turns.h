// Interleaves passes to overlap expert-parallel communication: while one microbatch's tokens are
// dispatched or combined, another's kernels run (DeepSeek-V3, section 3.2.1; Megatron-LM's
// --overlap-moe-expert-parallel-comm). A pass is split into segments wherever it waits for a
// dispatch or combine (a "stop"), and the stage alternates between the segments of two passes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/lowering/graph_steps.h"
#include "sim/program/program.h"

namespace stepcast {

/// Splits a forward or backward pass into segments at every wait for an MoE dispatch or combine.
/// Returns the segment index of each step of the pass, and as the last element the number of
/// splits. The weight-gradient pass is split like the input-gradient pass, so segments with equal
/// indices correspond.
std::vector<std::uint32_t> stops_before(const GraphSteps& steps, Pass pass);

/// The range of op sequences (blocks) that make up one forward or backward pass. If passes are
/// interleaved, a pass is split into segments and has one block for each.
struct PassParts {
  BlockId first = kNone;
  std::uint32_t count = 1;
};

/// Interleaves the forward and backward passes in `round`, each of which is split into segments at
/// its MoE communication. Calls `call(i, segment)` for each segment of round[i], in execution
/// order. Among segments with the same index, backward passes go first, because they reach their
/// MoE communication first.
template <typename Call>
void in_turn(std::span<const Action> round, std::span<const PassParts> parts, Call call) {
  std::uint32_t most = 0;
  for (const PassParts& of_pass : parts) most = std::max(most, of_pass.count);
  for (std::uint32_t part = 0; part < most; ++part)
    for (const bool forward : {false, true})
      for (std::size_t i = 0; i < round.size(); ++i)
        if ((round[i].pass == Pass::kForward) == forward && part < parts[i].count) call(i, part);
}

}  // namespace stepcast
