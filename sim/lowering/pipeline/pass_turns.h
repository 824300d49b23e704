// Where passes stop, so that others may go on: while the tokens of one microbatch are on their way
// to experts or back, the kernels of another run (DeepSeek-V3, section 3.2.1; Megatron-LM's
// --overlap-moe-expert-parallel-comm). A pass becomes blocks, one from each stop to the next, and
// the stage calls those of two passes in turn.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/lowering/graph_steps.h"
#include "sim/program/program.h"

namespace stepcast {

/// How many stops come before each step of the pass, and last of all how many there are. Gradients
/// of weights stop where those of inputs do: parts with one number belong together.
std::vector<std::uint32_t> stops_before(const GraphSteps& steps, Pass pass);

/// The blocks of a pass.
struct PassParts {
  BlockId first = kNone;
  std::uint32_t count = 1;
};

/// Calls `call(pass, part)` for all parts of passes that run as one: the backward ones begin, since
/// they have tokens on their way first.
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
