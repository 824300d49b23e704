// Assigns the model's layers to pipeline stages.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// A virtual pipeline stage: consecutive layers, possibly with the embedding or the head.
struct Chunk {
  std::int64_t first_layer = 0;
  std::int64_t num_layers = 0;
  bool embedding = false;  ///< starts with the embedding
  bool head = false;       ///< ends with the head
  /// Whether the preceding virtual stage is on this rank too, so that their tensors are passed
  /// locally.
  bool follows = false;
  /// Whether these layers duplicate those of another stage, which counts them in the gradient norm.
  bool copy = false;
  /// The range of the distillation teacher's layers that run with this virtual stage.
  std::int64_t first_taught = 0, num_taught = 0;
};

/// Splits the model into pp * virtual_stages chunks, in order. Layers are assigned by the plan's
/// layout (plan/stage_plan.h), or else by `balance`. Throws Error(kUnsupported) if they cannot be
/// divided that way.
std::vector<Chunk> cut_model(const Model& model, const Plan& plan, StageBalance balance);

/// Returns all virtual stages of the pipeline, repeated for each of `copies` copies of the model.
/// The index is the `part` argument of Schedule::place.
std::vector<Chunk> placed_parts(const Model& model, const Plan& plan, StageBalance balance,
                                std::uint32_t copies);

}  // namespace stepcast
