// The answer of `stepcast diagnose`.
#pragma once

#include "sim/apps/judge/diagnosis/diagnosis.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// `diagnosis` must outlive the answer. Its document has placeholders for the charts "cards",
/// "step" and "ranks".
Answer diagnosis_answer(const Diagnosis& diagnosis);

}  // namespace stepcast
