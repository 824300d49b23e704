// The values of torchtitan's settings for a scenario. Both configuration styles are written from
// them.
#pragma once

#include <string>
#include <vector>

#include "sim/frameworks/torchtitan_rules.h"
#include "sim/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct TitanSetting {
  std::string table;  ///< the TOML table, such as "parallelism"
  std::string key;
  std::string value;  ///< a TOML literal; also valid Python, except for true and false
};

/// Returns torchtitan's config settings for a scenario that passes check_torchtitan(), grouped by
/// TOML table. Settings are named as in torchtitan `version`; where its main branch uses Python
/// objects instead, they keep the names of the release. Throws Error(kUnsupported) if parsing the
/// settings back does not reproduce the scenario.
std::vector<TitanSetting> torchtitan_settings(const Scenario& scenario, TitanVersion version,
                                              const LaunchOptions& options);

/// Returns `settings` as a TOML document.
std::string torchtitan_toml(const std::vector<TitanSetting>& settings);

}  // namespace stepcast
