// Gives a torchtitan flavor the constants of the model's config.json, and balances its experts.
#pragma once

#include <string>
#include <vector>

#include "sim/frameworks/torchtitan_rules.h"
#include "sim/interop/exporters/job_script.h"

namespace stepcast {

struct TitanConstants {
  std::string code;                 ///< Python statements to run after the flavor is registered
  std::vector<std::string> to_set;  ///< TrainingJob::to_set entries for what `code` cannot set
};

/// Returns the changes that give torchtitan's flavor (model size variant) the constants of the
/// scenario's model. find_titan_model() must find that model. No code is generated for torchtitan's
/// main branch, so there the user has to make all changes.
TitanConstants titan_constants(const Scenario& scenario, TitanVersion version,
                               const LaunchOptions& options);

}  // namespace stepcast
