// Sizes of the messages between pipeline stages. They are read from the program of a small
// pipeline, so that no lowering rule is duplicated here.
#pragma once

#include <cstdint>
#include <map>
#include <tuple>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct BoundaryMessages {
  Bytes activation, gradient;
  bool awaited = false;  ///< later kernels wait until a tensor has been sent
};

class BoundaryTable {
 public:
  /// Keeps a reference.
  explicit BoundaryTable(const Scenario& scenario) : scenario_(scenario) {}

  /// Returns the messages of a pipelined plan. The reference stays valid.
  const BoundaryMessages& of(const Plan& plan);

 private:
  const Scenario& scenario_;
  std::map<std::tuple<std::int64_t, std::int64_t, bool, std::int64_t>, BoundaryMessages> entries_;
};

}  // namespace stepcast
