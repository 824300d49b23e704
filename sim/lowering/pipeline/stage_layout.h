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
  /// Follows the chunk before it on its stage: what lies between them is handed over.
  bool follows = false;
  bool copy = false;  ///< another stage holds the same part, and counts it in the gradient norm
  std::int64_t first_taught = 0, num_taught = 0;  ///< layers of the teacher beside it
};

/// The model in pp * virtual_stages parts, in order. Layers are shared out as the plan lays them
/// out (plan/stage_plan.h), else as `balance` says. Throws Error(kUnsupported) when they don't
/// divide as the rule wants.
std::vector<Chunk> cut_model(const Model& model, const Plan& plan, StageBalance balance);

/// What lies on the stages, by place (Schedule::place): the parts, once for each copy of the model.
std::vector<Chunk> placed_parts(const Model& model, const Plan& plan, StageBalance balance,
                                std::uint32_t copies);

}  // namespace stepcast
