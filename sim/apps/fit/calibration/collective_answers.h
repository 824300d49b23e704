// The answers of `stepcast calibrate-network`. Errors are fractions in the figures, and percentages
// in the text.
#pragma once

#include <vector>

#include "sim/apps/fit/calibration/collective_calibration.h"
#include "sim/apps/fit/calibration/collective_fit.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// `calibration` must outlive the answer.
Answer calibration_answer(const Calibration& calibration);
Answer shared_fit_answer(const SharedFit& fit);
Answer one_sweep_answer(const std::vector<OneSweepError>& errors);

}  // namespace stepcast
