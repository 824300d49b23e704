// Computes and caches which layers each virtual pipeline stage holds under a parallelism plan.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "sim/lowering/pipeline/stage_layout.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The partition of the model into virtual pipeline stages.
struct ModelCut {
  /// A virtual pipeline stage, with its number of layers of each kind (such as dense or MoE).
  /// Layers that stay in 16 bits in an FP8 or FP4 run are not counted: they may be faster or slower
  /// than the low-precision layers, so counting them could invalidate a lower bound.
  struct Part {
    std::uint32_t stage = 0, chunk = 0;
    bool embedding = false, head = false;
    /// The kinds of the first and last layer, as indices into `layers`.
    std::size_t first_layer = 0, last_layer = 0;
    std::vector<double> layers;  ///< the number of layers of each kind, such as dense or MoE
  };

  std::vector<Part> parts;
  std::vector<Chunk> chunks;  ///< the layers of each of `parts`
  /// For each pipeline stage, the index in `parts` of its earliest virtual stage in forward order.
  std::vector<std::uint32_t> first_part;
  double longest = 0;  ///< the largest layer count of any virtual stage
};

class CutTable {
 public:
  /// Creates an empty cache of partitions. Keeps a reference to `scenario`.
  explicit CutTable(const Scenario& scenario);

  /// Returns the partition of the model under `plan`. The reference is valid for the lifetime of
  /// this table.
  const ModelCut& of(const Plan& plan);

 private:
  bool is_in_full_precision(std::int64_t layer) const;

  const Scenario& scenario_;
  const std::vector<std::uint32_t> order_;  ///< kind of each module, in forward order
  std::map<std::tuple<std::int64_t, std::int64_t, bool, std::string>, ModelCut> cuts_;
};

}  // namespace stepcast
