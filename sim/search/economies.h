// An "economy" is a training setting that saves memory in fine-tuning, such as a chunked loss or
// 8-bit Adam. The plan search and the memory remedies try them before sharding and offload.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_writer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct Economy {
  std::string_view field;  ///< the path of the field that it changes
  /// Changes the scenario, and returns false if it does not apply or is in use already. The result
  /// may fail check_plan().
  bool (*apply)(Scenario& scenario);
  /// Whether the setting also saves time, and still computes the same loss on the same samples.
  bool is_harmless = false;
};

/// Returns the economies, beginning with those that leave the training's numerics alone.
std::span<const Economy> economies();

/// Returns the fields of plan and training in which `after` differs from `before`, as --set takes
/// them.
std::vector<std::string> settings_between(const Scenario& before, const Scenario& after);

/// Returns `scenario` with the memory-saving settings that `settings` list. `settings` must come
/// from settings_between().
Scenario with_economies(Scenario scenario, const std::vector<std::string>& settings);

/// Formats `settings` as command-line options: " --set A --set B".
std::string set_options(const std::vector<std::string>& settings);

/// Writes `settings` as the member "settings", unless there are none.
void write_economies(JsonWriter& json, const std::vector<std::string>& settings);

}  // namespace stepcast
