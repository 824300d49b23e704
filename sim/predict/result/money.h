// The power, energy and cost of a predicted step, and of the whole run.
#pragma once

#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Sets the power, energy and cost fields of `report`. Its expected step time must already be set.
void add_money(const Scenario& scenario, Report& report);

}  // namespace stepcast
