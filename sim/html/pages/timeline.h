// When each stage of a pipeline works on which microbatch, as a drawing.
#pragma once

#include <string>

#include "sim/engine/simulate.h"
#include "sim/html/pages/page.h"

namespace stepcast {

/// Adds it, with its legend. Long steps are cut after some thousand passes, which is said.
void add_timeline(Page& page, const Job& job, const Simulation& simulation);

}  // namespace stepcast
