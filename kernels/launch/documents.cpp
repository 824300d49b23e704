#include "kernels/launch/documents.h"

#include <vector>

#include "sim/compute/dims.h"

namespace stepcast {
namespace {

constexpr std::size_t kLogSumOperand = 4;

/// The tokens [first, first + count) of a sequence.
struct TokenRange {
  std::int64_t first = 0, count = 0;
};

void attend_within(const Launch& launch, Launcher attention, std::int64_t sequence,
                   TokenRange keys) {
  const AttentionDims dims = attention_dims(launch.kernel);
  // Only the benchmark of a context-parallel rank has fewer queries than keys.
  const std::int64_t first = keys.first * dims.queries / dims.keys;
  const TokenRange queries{first, (keys.first + keys.count) * dims.queries / dims.keys - first};
  if (queries.count == 0) return;
  Kernel kernel = launch.kernel;
  kernel.dims = {1,          dims.heads,    dims.kv_heads,  queries.count,
                 keys.count, dims.head_dim, dims.value_dim, dims.window};
  std::vector<LiveOperand> operands(launch.operands.begin(), launch.operands.end());
  for (std::size_t i = 0; i < operands.size(); ++i) {
    Layout& layout = operands[i].layout;
    if (i == kLogSumOperand) {
      const std::int64_t before = dims.heads * (sequence * dims.queries + queries.first);
      layout = Layout::dense(dims.heads, queries.count, layout.offset + before);
      continue;
    }
    const TokenRange rows =
        signature_of(kernel.kind).slot(i).rows == Extent::kDim3 ? queries : keys;
    layout.offset += sequence * layout.outer.stride + rows.first * layout.row_stride;
    layout.rows = rows.count;
    layout.outer.count = 1;
  }
  attention({.kernel = kernel,
             .arguments = launch.arguments,
             .operands = operands,
             .adam = launch.adam,
             .device = launch.device});
}

}  // namespace

void for_each_document(const Launch& launch, Launcher attention) {
  const AttentionDims dims = attention_dims(launch.kernel);
  const auto starts_document = [&](std::int64_t sequence, std::int64_t token) {
    if (launch.positions.empty()) return token % dims.document == 0;
    return launch.positions[static_cast<std::size_t>(sequence * dims.keys + token)] == 0;
  };
  for (std::int64_t sequence = 0; sequence < dims.batch; ++sequence)
    for (std::int64_t first = 0, end = 1; end <= dims.keys; ++end) {
      if (end < dims.keys && !starts_document(sequence, end)) continue;
      attend_within(launch, attention, sequence, {first, end - first});
      first = end;
    }
}

}  // namespace stepcast
