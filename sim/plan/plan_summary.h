// Short descriptions of a plan that use the training framework's terms, such as "FSDP". Use
// to_text(Plan) for a detailed description.
#pragma once

#include <string>

#include "sim/plan/plan.h"

namespace stepcast {

/// Returns a summary of the plan without its parallel sizes and microbatch size, such as "ZeRO-1,
/// recompute full". ZeRO stage 3 is called "ZeRO-3" if `under_deepspeed` is set, and otherwise
/// "FSDP".
std::string plan_settings_text(const Plan& plan, bool under_deepspeed = false);

/// Returns a one-line summary such as "TP 4, PP 8, DP 8, ZeRO-1". Parallel sizes of 1 are omitted.
std::string plan_summary(const Plan& plan, bool under_deepspeed = false);

}  // namespace stepcast
