// The answers of `stepcast probe`, which list short training runs (probes) whose measurements
// improve the prediction of a larger run.
#pragma once

#include <string>

#include "sim/apps/judge/probe/probe_plan.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// `folder` is the directory that holds the probes' files. The arguments must outlive the answer.
Answer probe_plan_answer(const ProbePlan& plan, const std::string& folder);
/// Returns the answer for a captured script, which is probed on `gpus` GPUs.
Answer capture_probe_answer(const Scenario& target, std::int64_t gpus, const std::string& folder);

}  // namespace stepcast
