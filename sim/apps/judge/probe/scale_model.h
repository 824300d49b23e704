// Shrinks a model for a probe (a short training run on a few GPUs). Layer shapes are unchanged, and
// each component keeps its fraction of the step time, so that the simulation error of the small
// model carries over to the full model.
#pragma once

#include <cstdint>

#include "sim/model/model.h"

namespace stepcast {

/// Returns the smallest N such that the first N layers of `model` include every kind of layer. The
/// dense layers at the start of an MoE model are not treated as a separate kind.
std::int64_t layers_of_all_kinds(const Model& model);

/// Returns `model` reduced to its first `layers` layers. The vocabulary and the number of leading
/// dense layers shrink in proportion, and multi-token prediction is removed. The number of experts
/// is multiplied by `expert_share`, so that a smaller expert-parallel group keeps the same number
/// of experts per rank.
Model scale_model(Model model, std::int64_t layers, double expert_share);

}  // namespace stepcast
