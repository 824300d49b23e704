// Draws the pipeline timeline: when each stage works on which microbatch.
#pragma once

#include <string>

#include "sim/engine/simulate.h"
#include "sim/html/pages/page.h"

namespace stepcast {

/// Adds the pipeline timeline and its legend to the page. Long steps are truncated after a few
/// thousand forward and backward passes, with a note.
void add_timeline(Page& page, const Job& job, const Simulation& simulation);

}  // namespace stepcast
