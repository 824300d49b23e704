// Which part of the model each pipeline stage holds.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// A contiguous part of the model.
struct Chunk {
  std::int64_t first_layer = 0;
  std::int64_t num_layers = 0;
  bool embedding = false;  ///< starts with the embedding
  bool head = false;       ///< ends with the head
  /// Directly follows the previous chunk on the same stage, so their tensors are passed locally.
  bool follows = false;
  bool copy = false;  ///< another stage holds the same part, and counts it in the gradient norm
  std::int64_t first_taught = 0, num_taught = 0;  ///< teacher layers placed with this chunk
};

/// Splits the model into pp * virtual_stages chunks, in order. Layers are assigned by the plan's
/// layout (plan/stage_plan.h), or else by `balance`. Throws Error(kUnsupported) if they cannot be
/// divided that way.
std::vector<Chunk> cut_model(const Model& model, const Plan& plan, StageBalance balance);

/// Returns the chunks of all stages, indexed as in Schedule::place, once for each copy of the
/// model.
std::vector<Chunk> placed_parts(const Model& model, const Plan& plan, StageBalance balance,
                                std::uint32_t copies);

}  // namespace stepcast
