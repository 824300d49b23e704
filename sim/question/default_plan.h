// Chooses the plan of a question that leaves it open.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

/// Returns `source` without its overrides of plan fields, so that a search can choose them.
ScenarioSource without_plan(ScenarioSource source);

/// Replaces the usual plan of `source` by the one that a short search recommends, and notes that.
///
/// Fine-tuning outside Megatron-LM, frameworks like the Trainer, and software that is built on FSDP
/// keep their usual settings, since their users run those, and so does a question with measured
/// runs. Only a plan that cannot run or does not fit is then replaced, by the simplest one that
/// fits.
///
/// If no plan fits, `source` stays as it is, so that its prediction says what is wrong.
void choose_default_plan(ScenarioSource& source, const Question& question, const Library& library,
                         Notes& notes);

}  // namespace stepcast
