// Techniques that change what a pass does or in which order, each by editing a graph's step lists.
// To add one, add a file in techniques/ and a row in techniques.cpp.
#pragma once

#include <span>
#include <string_view>

#include "sim/lowering/graph_steps.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// A row of the technique table. Rows are applied in table order.
struct Technique {
  std::string_view name;
  bool (*applies)(const Step&, const OperatorGraph&);
  void (*edit)(const OperatorGraph&, GraphSteps&);
};

std::span<const Technique> technique_table();

}  // namespace stepcast
