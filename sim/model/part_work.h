// The forward pass of a model, part by part.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/quantity.h"
#include "sim/model/model.h"

namespace stepcast {

struct PartWork {
  Flops forward{};      ///< per sequence, as in forward_flops_per_sequence()
  bool frozen = false;  ///< frozen by the model (OperatorGraph::frozen)
  bool has_weights = false;
};

/// Returns the work in forward order: embedding, layers and head, or the pieces of a composition.
std::vector<PartWork> work_of_parts(const Model& model, std::int64_t seq_len);

}  // namespace stepcast
