// Describes a plan in the words of its framework's users. to_text(Plan) has every field.
#pragma once

#include <string>

#include "sim/plan/plan.h"

namespace stepcast {

/// Returns a summary of the plan without its parallel sizes and microbatch size, such as "ZeRO-1,
/// recompute full". ZeRO stage 3 is called "ZeRO-3" if `under_deepspeed` is set, and otherwise
/// "FSDP".
std::string plan_settings_text(const Plan& plan, bool under_deepspeed = false);

/// Returns "TP 4, PP 8, DP 8, ZeRO-1", without the degrees that are 1.
std::string plan_summary(const Plan& plan, bool under_deepspeed = false);

}  // namespace stepcast
