// Decides whether overrides describe another run than the one that a scenario states, and so
// whether its measurements still hold.
#pragma once

#include "sim/base/json_document.h"
#include "sim/scenario/changes/overrides.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// If the overrides of the run only repeat values that the scenario `root` states or implies,
/// returns `changes` without them, so that its measurements stay. Otherwise returns them unchanged.
Changes without_restated_run(Changes changes, const JsonValue& root, const Library& library);

/// If `changes` describe another run than `root`, adds an override that removes its measurements
/// at `path`, such as "measured". Figures that `changes` themselves give there remain.
void drop_outdated(const std::string& path, const JsonValue& root, const Library& library,
                   Changes& changes);

}  // namespace stepcast
