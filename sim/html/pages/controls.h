// The scenario fields that the interactive page can change, and their allowed values.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct Control {
  std::string field;  ///< "plan.tp"
  std::string label;
  std::vector<std::string> values = {};  ///< in ascending order
  std::size_t chosen = 0;                ///< index in `values` of the scenario's current value
};

std::vector<Control> controls_of(const Scenario& scenario);

/// The value that the user selected for one scenario field on the interactive page.
struct Choice {
  std::string field, value;
};
/// Converts the user's choices into overrides for load_changed_scenario(), such as "plan.tp=4", and
/// derives dp from the other degrees. Throws Error(kInput) for a field without a control, for a
/// value that is not offered, and if tp * pp * cp does not divide the number of GPUs.
std::vector<std::string> changes_of(std::span<const Control> controls,
                                    std::span<const Choice> choices);

}  // namespace stepcast
