#include "kernels/launch/documents.h"

#include <algorithm>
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
  // Map the document's key range proportionally to a query range. The two ranges are equal except
  // in benchmarks of a context-parallel rank, which has fewer queries than keys.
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

std::int64_t tokens_of_first_document(std::span<const std::int32_t> positions) {
  // Binary search works because positions restart at 0: from the second document on, every position
  // is less than the first position plus the token's index.
  const auto continues = [&](const std::int32_t& position) {
    return position - positions.front() == &position - positions.data();
  };
  return std::partition_point(positions.begin(), positions.end(), continues) - positions.begin();
}

void for_each_document(const Launch& launch, Launcher attention) {
  const AttentionDims dims = attention_dims(launch.kernel);
  const auto tokens_from = [&](std::int64_t sequence, std::int64_t first) {
    const std::int64_t left = dims.keys - first;
    if (launch.positions.empty()) return std::min(dims.document, left);
    return tokens_of_first_document(launch.positions.subspan(
        static_cast<std::size_t>(sequence * dims.keys + first), static_cast<std::size_t>(left)));
  };
  for (std::int64_t sequence = 0; sequence < dims.batch; ++sequence)
    for (TokenRange keys; keys.first < dims.keys; keys.first += keys.count) {
      keys.count = tokens_from(sequence, keys.first);
      attend_within(launch, attention, sequence, keys);
    }
}

}  // namespace stepcast
