// HTML page for a cluster: its components, bandwidth and cost.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/topology/survey.h"
#include "sim/topology/upkeep.h"

namespace stepcast {

/// Renders `document` below a drawing of the cluster. Its figure "cards" has the main figures.
std::string topology_page(const Document& document, const NetworkSurvey& survey,
                          const Upkeep& upkeep);

}  // namespace stepcast
