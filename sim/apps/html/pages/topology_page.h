// HTML page for a cluster: its components, bandwidth and cost.
#pragma once

#include <string>

#include "sim/topology/survey.h"
#include "sim/topology/switchgear.h"
#include "sim/topology/upkeep.h"

namespace stepcast {

std::string topology_page(const NetworkSurvey& survey, const Switchgear& gear,
                          const Upkeep& upkeep);

}  // namespace stepcast
