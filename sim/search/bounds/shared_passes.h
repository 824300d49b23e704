// A cache that lets searches for one model on several clusters share the two-layer programs from
// which lower bounds are read (pass_table.h). The programs do not depend on the GPU type; only
// their times do.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/search/bounds/pass_table.h"

namespace stepcast {

class SharedPasses {
 public:
  /// Returns the cache for scenarios with the settings of `scenario`. All scenarios must be
  /// variants of one job. `is_shorter` selects the cache for the shortened microbatches of
  /// with_lower_bound_shapes().
  UntimedPasses& of(const Scenario& scenario, bool is_shorter);

 private:
  std::optional<Scenario> first_;
  /// One cache per scenario variant. The key is the list of settings in which the scenario differs
  /// from `first_`, and the `is_shorter` flag.
  std::map<std::pair<std::vector<std::string>, bool>, UntimedPasses> passes_;
};

}  // namespace stepcast
