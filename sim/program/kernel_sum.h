// Adds up a quantity over the kernels of a step.
#pragma once

#include <variant>
#include <vector>

#include "sim/program/program.h"

namespace stepcast {

/// Returns the sum of `figure(compute)` over the kernels that `program` runs in a step. It calls
/// `figure` once for each op, however often its block runs.
template <typename Sum, typename Figure>
Sum sum_over_kernels(const Program& program, const Figure& figure) {
  std::vector<Sum> of_block(program.blocks.size());
  for (std::size_t b = 0; b < program.blocks.size(); ++b)
    for (const Op& op : program.blocks[b].ops)
      if (const auto* compute = std::get_if<Compute>(&op.what)) of_block[b] += figure(*compute);
  Sum sum{};
  for (const Call& call : program.calls) sum += of_block[call.block];
  return sum;
}

}  // namespace stepcast
