// Identifies the rows of a comparison for a captured script that rest only on an estimate, because
// the script was not captured for their GPU generation or number of shards.
#pragma once

#include <string>

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

/// The key of the fact in ClusterAnswer::origin that says whether the answer is an estimate.
inline constexpr const char* kEstimatedKey = "estimated";

bool is_estimated(const ClusterAnswer& answer);

/// Returns the sentences that name and explain the estimated rows, or "" if there are none.
std::string estimated_rows_text(const OfferComparison& comparison);

}  // namespace stepcast
