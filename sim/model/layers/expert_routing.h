// Formulas for how many copies of its tokens an MoE router sends to each destination.
#pragma once

#include <cstdint>

#include "sim/model/experts.h"
#include "sim/model/operators.h"

namespace stepcast {

/// Returns the number of rows that a rank with `tokens` tokens sends to each expert.
std::int64_t rows_per_expert(const Experts& experts, const ExpertShape& place, std::int64_t tokens);

/// Returns the expected number of rank groups (such as nodes) to which a token is sent, if the
/// experts are spread evenly over `groups` groups. Without a limit, its experts are a random
/// sample. Group-limited routing selects expert groups at random, by their best experts, so each
/// of them has one of the token's experts, and the others are a sample from these groups.
double groups_reached(const Experts& experts, std::int64_t groups, bool round_robin);

}  // namespace stepcast
