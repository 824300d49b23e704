// Chooses a parallelism plan when the user has not specified one.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

/// Returns `source` without its overrides of plan fields, so that a search can choose them.
ScenarioSource without_plan(ScenarioSource source);

/// Replaces the framework's default plan in `source` with the result of a short search, and adds a
/// note about it.
///
/// No search is run for fine-tuning outside Megatron-LM, for frameworks like the Hugging Face
/// Trainer, or for software built on FSDP, because their users typically run the defaults. There is
/// also no search if the job `has_runs` that were measured. In these cases, a default plan that is
/// invalid or out of memory is replaced with the simplest plan that fits, and a risky one with a
/// safe plan that is nearly as fast.
///
/// If no plan fits, the default plan is kept, so that predicting it reports the problem.
void choose_default_plan(ScenarioSource& source, bool has_runs,
                         const std::function<void(const std::string&)>& on_work,
                         const Library& library, Notes& notes);

}  // namespace stepcast
