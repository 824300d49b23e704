// Scores the predictions of RL steps or of decoding. A row whose source took part in the fit of the
// shipped costs is predicted with the costs that were fitted without that source.
#pragma once

#include <string>
#include <vector>

#include "sim/rl_tables/rl_rows.h"
#include "sim/validation/validation.h"

namespace stepcast {

/// Returns the errors of whole steps without rewards, or of the decoding benchmarks. The groups
/// labeled "quantity" add the errors of each phase, and those of a step after correction by another
/// run of the same source, model and GPU.
Validation validate_rl(const std::vector<RlRow>& rows, const std::vector<std::string>& by);

}  // namespace stepcast
