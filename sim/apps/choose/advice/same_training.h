// Verifies that a patched script still trains in the same way.
#pragma once

#include <string>

#include "sim/capture/record.h"

namespace stepcast::advice {

/// Compares the records of one rank before and after an edit: their trained weights, parameter
/// groups, batches and collectives. Returns the first difference as a clause, such as "the first
/// steps have 64 samples instead of 128", or "" if there is none. With `changes_collectives`, only
/// the last reduction of the gradients is compared among the collectives.
std::string difference_in_training(const RankRecord& before, const RankRecord& after,
                                   bool changes_collectives);

}  // namespace stepcast::advice
