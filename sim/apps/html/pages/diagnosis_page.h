// The HTML page of `stepcast diagnose`.
#pragma once

#include <string>

#include "sim/apps/judge/diagnosis/diagnosis.h"

namespace stepcast {

std::string diagnosis_page(const Diagnosis& diagnosis);

}  // namespace stepcast
