// Chooses the plan of a question that leaves it open.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

/// Returns `source` without its overrides of plan fields, so that a search can choose them.
ScenarioSource without_plan(ScenarioSource source);

/// Replaces the framework's default plan in `source` by the one that a short search recommends, and
/// adds a note. The default plan is kept for fine-tuning outside Megatron-LM, for frameworks like
/// the Hugging Face Trainer and for software built on FSDP, since their users run the defaults. It
/// is also kept if the question has measured runs. In these cases it is replaced only if it cannot
/// run or does not fit, by the simplest plan that fits. If no plan fits, `source` is unchanged, so
/// that its prediction reports the problem.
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
