#include "sim/apps/choose/advice/dataflow.h"

#include <algorithm>

namespace stepcast::advice {

Dataflow::Dataflow(const EditableStep& step)
    : reads_(step.num_allocations()), writes_(step.num_allocations()) {
  const auto add = [](Position at, const std::vector<RecordedTensor>& tensors, auto& lists) {
    for (const RecordedTensor& tensor : tensors)
      if (const std::uint32_t id = tensor.allocation;
          id != kNone && (lists[id].empty() || lists[id].back() != at))
        lists[id].push_back(at);
  };
  for (const Position at : step.operators()) {
    add(at, step.op(at).inputs, reads_);
    add(at, step.op(at).outputs, writes_);
  }
}

Position Dataflow::writer(Position at, const RecordedTensor& tensor) const {
  if (tensor.allocation >= writes_.size()) return kNone;
  const std::vector<Position>& writes = writes_[tensor.allocation];
  const auto next = std::ranges::lower_bound(writes, at);
  return next == writes.begin() ? kNone : *std::prev(next);
}

std::vector<Position> Dataflow::readers(Position at, const RecordedTensor& tensor) const {
  if (tensor.allocation >= reads_.size()) return {};
  const std::vector<Position>&reads = reads_[tensor.allocation],
        &writes = writes_[tensor.allocation];
  const auto next = std::ranges::upper_bound(writes, at);
  return {std::ranges::upper_bound(reads, at),
          std::ranges::upper_bound(reads, next == writes.end() ? kNone : *next)};
}

}  // namespace stepcast::advice
