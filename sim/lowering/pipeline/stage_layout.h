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
  bool embedding = false;  ///< whether the virtual stage starts with the input embedding
  bool head = false;       ///< whether the virtual stage ends with the output head
  /// Whether the preceding virtual stage is on the same rank. Activations and gradients then pass
  /// between the two virtual stages without a send or receive.
  bool follows = false;
  /// Whether these layers are a second copy of another stage's layers, as in DualPipe. The gradient
  /// norm skips such a copy, so that each gradient is counted once.
  bool copy = false;
  /// The range of the distillation teacher's layers that run with this virtual stage.
  std::int64_t first_taught = 0, num_taught = 0;
};

/// Splits the model into pp * virtual_stages virtual stages, and returns them in model order. Uses
/// the plan's explicit layer layout (plan/stage_plan.h) if it has one, and otherwise the `balance`
/// policy. Throws Error(kUnsupported) if the layers cannot be divided as requested.
std::vector<Chunk> cut_model(const Model& model, const Plan& plan, StageBalance balance);

/// Returns all virtual stages of the pipeline, once for each of its `copies` copies of the model. A
/// bidirectional schedule such as DualPipe has two copies. Pass an element's index to
/// Schedule::place to find the pipeline stage that runs it.
std::vector<Chunk> placed_parts(const Model& model, const Plan& plan, StageBalance balance,
                                std::uint32_t copies);

}  // namespace stepcast
