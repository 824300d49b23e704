// A cache that is shared by searches for one model on several clusters. It holds the programs of a
// two-layer copy of the model, from which the search derives lower bounds (pass_table.h). The
// programs do not depend on the GPU type; only their times do.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/choose/search/bounds/pass_table.h"

namespace stepcast {

class SharedPasses {
 public:
  /// Returns the cache for scenarios with the settings of `scenario`. All scenarios must be
  /// variants of one job. Set `is_shorter` if the microbatches were shortened to compute a lower
  /// bound (with_lower_bound_shapes()); such scenarios have a separate cache.
  UntimedPasses& of(const Scenario& scenario, bool is_shorter);

 private:
  std::optional<Scenario> first_;
  /// One cache per scenario variant. The key holds the settings in which the scenario differs from
  /// the first scenario seen, and whether its microbatches were shortened to compute a lower bound.
  std::map<std::pair<std::vector<std::string>, bool>, UntimedPasses> passes_;
};

}  // namespace stepcast
