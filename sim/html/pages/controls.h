// What of a scenario can be moved on a page, and to where.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct Control {
  std::string field;  ///< "plan.tp"
  std::string label;
  std::vector<std::string> values = {};  ///< from little to much
  std::size_t chosen = 0;                ///< what the scenario has
};

std::vector<Control> controls_of(const Scenario& scenario);

/// The changes of a scenario that say so, as load_changed_scenario() takes them: "plan.tp=4". The
/// number of replicas follows from the others. Throws Error(kInput) for a field without a control,
/// for a value that it doesn't offer, and where replicas can't share the GPUs evenly.
struct Choice {
  std::string field, value;
};
std::vector<std::string> changes_of(std::span<const Control> controls,
                                    std::span<const Choice> choices);

}  // namespace stepcast
