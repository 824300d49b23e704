// Finds the producer and the consumers of each tensor among the operators of a recorded step.
// Matching allocation IDs is not enough, because in-place operators and compiled code write to the
// same allocation several times.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/apps/choose/advice/editable_step.h"

namespace stepcast::advice {

class Dataflow {
 public:
  explicit Dataflow(const EditableStep& step);

  /// Returns the last operator before `at` that writes to the allocation of `tensor`, or kNone.
  Position writer(Position at, const RecordedTensor& tensor) const;
  /// Returns the operators after `at` that read the allocation of `tensor`, up to its next writer.
  std::vector<Position> readers(Position at, const RecordedTensor& tensor) const;

 private:
  // The positions of the operators that read and write each allocation, in ascending order.
  std::vector<std::vector<Position>> reads_, writes_;
};

}  // namespace stepcast::advice
