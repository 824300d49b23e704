// The full report for people, as --verbose prints it after the answer.
#pragma once

#include <string>

#include "sim/predict/result/step_report.h"

namespace stepcast {

std::string report_table(const Scenario& scenario, const Report& report);
/// Returns "MFU 41.2 %, HFU 43.0 %; 408 TFLOP/s per GPU", for the expected step.
std::string utilization_text(const Report& report);
/// The largest buffers at the peak of the fullest stage.
std::string peak_table(const Report& report);

}  // namespace stepcast
