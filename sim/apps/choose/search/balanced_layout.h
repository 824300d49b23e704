// Computes uneven assignments of layers to pipeline stages. They help when the layer count is not
// divisible by the stage count, or when an expensive output head slows down the last stage.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "sim/plan/stage_plan.h"

namespace stepcast {

/// Returns the GEMM work of the output head and of multi-token prediction, expressed as an
/// equivalent whole number of transformer layers.
std::int64_t head_in_layers(const Model& model);

/// Distributes `layers` layers over `chunks` virtual pipeline stages so that the slowest stage is
/// as fast as possible, and returns `stages` with that layout. The output head counts as `head`
/// layers. The first virtual stages get fewer layers, since their ranks hold the most microbatches.
/// Returns null if the layout is the even split, or would leave an inner virtual stage empty.
std::shared_ptr<const StagePlan> balanced_layout(const std::shared_ptr<const StagePlan>& stages,
                                                 std::int64_t layers, std::int64_t head,
                                                 std::int64_t chunks);

/// Like balanced_layout(), but virtual stage c runs at `speeds[c % speeds.size()]`, so faster
/// stages get more layers. Returns null if there are too few layers to give each virtual stage one.
std::shared_ptr<const StagePlan> layout_by_speed(const std::shared_ptr<const StagePlan>& stages,
                                                 std::int64_t layers, std::int64_t head,
                                                 std::int64_t chunks,
                                                 const std::vector<double>& speeds);

}  // namespace stepcast
