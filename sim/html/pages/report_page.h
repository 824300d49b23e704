// A prediction as a web page: what `stepcast predict` prints, with pictures.
#pragma once

#include <string>

#include "sim/stepcast.h"

namespace stepcast {

/// The prediction must hold spans (SimulateOptions::spans).
std::string report_page(const Scenario& scenario, const Prediction& prediction);

}  // namespace stepcast
