// Scales a target scenario down to a probe, a short training run on a few GPUs. ProbeShape holds
// the parallel, model and batch sizes in which the probe differs from the target.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct ProbeShape {
  std::int64_t tp = 1, cp = 1, pp = 1, dp = 1, ep = 1, etp = 1, virtual_stages = 1;
  std::int64_t layers = 1;
  std::int64_t seq_len = 1, micro_batch_size = 1;
  std::int64_t microbatches = 1;  ///< the number of microbatches per step and replica

  std::int64_t gpus() const { return tp * cp * pp * dp; }
  bool operator==(const ProbeShape&) const = default;
};

/// Returns scaled-down versions of `target` for at most `gpus` GPUs. The first shape preserves each
/// GPU's tokens per microbatch and, if there are enough GPUs, its shard of every layer. If the
/// target uses data or pipeline parallelism, further shapes reserve GPUs for two replicas or two
/// stages. Each shape has at most a third of the target's layers, unless more are needed to include
/// every kind of layer.
std::vector<ProbeShape> probe_layouts(const Scenario& target, std::int64_t gpus);

/// Returns `shape` with about half the layers, or unchanged if it cannot have fewer.
ProbeShape with_fewer_layers(ProbeShape shape, const Scenario& target);

/// Returns `shape` followed by variants that each change one of: the number of layers, the number
/// of microbatches, the microbatch size and the sequence length.
std::vector<ProbeShape> probe_variations(const ProbeShape& shape, const Scenario& target);

/// Returns the overrides (written_out.h) that turn `target` into the probe.
std::vector<std::string> probe_changes(const ProbeShape& shape, const Scenario& target);

}  // namespace stepcast
