// Lets the searches of one model on several clusters share the small programs of their bounds.
// Programs do not depend on the GPU, only their times do.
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
  /// The key begins with the settings in which a scenario differs from `first_`.
  std::map<std::pair<std::vector<std::string>, bool>, UntimedPasses> passes_;
};

}  // namespace stepcast
