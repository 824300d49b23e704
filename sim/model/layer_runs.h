// Rules about the sequence of a model's layers, which its readers share.
#pragma once

#include <vector>

#include "sim/model/model.h"

namespace stepcast {

/// Appends `layer`, whose count is 1, to `runs`. It lengthens the last run if that is like it.
inline void append_layer(std::vector<LayerRun>& runs, const LayerRun& layer) {
  if (!runs.empty() && runs.back().is_like(layer))
    ++runs.back().count;
  else
    runs.push_back(layer);
}

/// Returns whether the dense layers and the interval of `experts` make `layer` an MoE layer.
inline bool has_experts(const Experts& experts, std::int64_t layer) {
  return layer >= experts.dense_layers && (layer - experts.dense_layers + 1) % experts.every == 0;
}

}  // namespace stepcast
