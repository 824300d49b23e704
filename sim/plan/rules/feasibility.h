// Can this plan train this model on this many GPUs? Every reason against it at once.
#pragma once

#include <span>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

struct LayerType;

/// A program lists every microbatch of a step; more than this many are refused.
inline constexpr std::int64_t kMaxMicrobatches = 100'000;
/// Each layer keeps books for each microbatch; num_layers * microbatches beyond this are refused
/// before they use up the memory of the machine that predicts.
inline constexpr std::int64_t kMaxLayerPasses = 4'000'000;

/// All reasons why not, empty when it can run. Paths are those of a scenario ("plan.tp"); `file` is
/// left to the caller. Whether it fits in memory is the memory walk's answer, and whether the
/// schedule exists is lowering's; neither is asked here.
std::vector<Problem> check_plan(const Model& model, const Plan& plan, const Training& training,
                                const Topology& topology, std::int64_t num_gpus,
                                const Traits& traits);
/// Checks a plan like the overload above. `layers` are the layer_types() of `model`, which a caller
/// with many plans derives only once.
std::vector<Problem> check_plan(const Model& model, std::span<const LayerType> layers,
                                const Plan& plan, const Training& training,
                                const Topology& topology, std::int64_t num_gpus,
                                const Traits& traits);

/// Returns whether the first `num_gpus` GPUs compute in the training's precision. Otherwise,
/// check_plan() rejects every plan.
bool has_precision(const Topology& topology, std::int64_t num_gpus, const Training& training);

}  // namespace stepcast
