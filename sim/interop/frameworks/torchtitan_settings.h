// The values of torchtitan's settings for a scenario. Both configuration styles are written from
// them.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/frameworks/torchtitan_rules.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct TitanSetting {
  std::string table;  ///< "parallelism"
  std::string key;
  std::string value;  ///< in TOML, which Python spells alike except for true and false
};

/// Returns the settings of a scenario that passes check_torchtitan(), grouped by table. They have
/// the names of `version`, or those of the release where the main branch uses Python objects.
/// Throws Error(kUnsupported) if importing them does not give the scenario.
std::vector<TitanSetting> torchtitan_settings(const Scenario& scenario, TitanVersion version);

/// Returns `settings` as a TOML document.
std::string torchtitan_toml(const std::vector<TitanSetting>& settings);

}  // namespace stepcast
