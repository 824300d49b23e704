// Computes torchtitan's settings for a scenario. Both the TOML config (release) and the Python
// config (main branch) are generated from these settings.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/frameworks/torchtitan_rules.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct TitanSetting {
  std::string table;  ///< the TOML table, such as "parallelism"
  std::string key;
  std::string value;  ///< a TOML literal; also valid Python, except for true and false
};

/// Returns torchtitan's config settings, grouped by TOML table and named as in torchtitan
/// `version`. torchtitan's main branch has replaced some settings with Python objects; these
/// settings keep their names from the release. The scenario must pass check_torchtitan(). Throws
/// Error(kUnsupported) if parsing the settings back does not reproduce the scenario.
std::vector<TitanSetting> torchtitan_settings(const Scenario& scenario, TitanVersion version,
                                              const LaunchOptions& options);

/// Returns `settings` as a TOML document.
std::string torchtitan_toml(const std::vector<TitanSetting>& settings);

}  // namespace stepcast
