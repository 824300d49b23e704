// Pipeline layouts for layers that do not divide evenly, or that share a stage with a costly head.
#pragma once

#include <cstdint>
#include <memory>

#include "sim/plan/stage_plan.h"

namespace stepcast {

/// Returns the GEMM work of the output head and of multi-token prediction, rounded to whole layers.
std::int64_t head_in_layers(const Model& model);

/// Returns `stages` with a layout of `layers` layers in `chunks` virtual stages that makes the
/// longest one as short as possible, the head counting as `head` layers. The first chunks get the
/// fewer layers, since their ranks hold the most microbatches. Returns null if the layout is the
/// even one, or would leave a chunk between the ends empty.
std::shared_ptr<const StagePlan> balanced_layout(const std::shared_ptr<const StagePlan>& stages,
                                                 std::int64_t layers, std::int64_t head,
                                                 std::int64_t chunks);

}  // namespace stepcast
