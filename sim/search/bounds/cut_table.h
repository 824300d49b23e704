// The layers that each virtual pipeline stage of a plan holds.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// The partition of the model into virtual pipeline stages.
struct ModelCut {
  /// A virtual pipeline stage, with the number of layers of each configuration (such as dense or
  /// MoE) that it holds. Layers that stay in 16 bits in an FP8 or FP4 run are not counted, since
  /// they may be faster or slower than the others.
  struct Part {
    std::uint32_t stage = 0, chunk = 0;
    bool embedding = false, head = false;
    std::size_t first_layer = 0, last_layer = 0;  ///< module kinds of its first and last layer
    std::vector<double> layers;                   ///< number of layers, by module kind
  };

  std::vector<Part> parts;
  std::vector<std::uint32_t> first_part;  ///< by stage: index of its first entry in `parts`
  double longest = 0;                     ///< the most layers in a virtual stage
};

class CutTable {
 public:
  /// Creates an empty cache of partitions. Keeps a reference to `scenario`.
  explicit CutTable(const Scenario& scenario);

  /// Returns the partition of the model under `plan`. The reference stays valid.
  const ModelCut& of(const Plan& plan);

 private:
  bool is_in_full_precision(std::int64_t layer) const;

  const Scenario& scenario_;
  const std::vector<std::uint32_t> order_;  ///< kind of each module, in forward order
  std::map<std::tuple<std::int64_t, std::int64_t, bool, std::string>, ModelCut> cuts_;
};

}  // namespace stepcast
