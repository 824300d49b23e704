// The HTML page of `stepcast diagnose`.
#pragma once

#include <string>

#include "sim/apps/judge/diagnosis/diagnosis.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// `document` is that of diagnosis_answer().
std::string diagnosis_page(const Document& document, const Diagnosis& diagnosis);

}  // namespace stepcast
