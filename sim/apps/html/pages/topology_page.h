// HTML page for a cluster: its components, bandwidth and cost.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/topology/survey.h"
#include "sim/topology/switchgear.h"
#include "sim/topology/upkeep.h"

namespace stepcast {

/// `warnings` follows the picture.
std::string topology_page(const NetworkSurvey& survey, const Switchgear& gear, const Upkeep& upkeep,
                          const Document& warnings);

}  // namespace stepcast
