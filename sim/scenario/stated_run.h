// Decides whether overrides describe another run than the one that a scenario states, and so
// whether its measurements still hold.
#pragma once

#include "sim/base/json_document.h"
#include "sim/scenario/overrides.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns `changes` without their overrides of the run, if all of those only repeat the values
/// that the scenario `root` states or has by default. Otherwise returns them unchanged.
Changes without_restated_run(Changes changes, const JsonValue& root);

/// If `changes` describe another run than `root`, adds an override that removes its measurements
/// at `path`, such as "measured". Figures that `changes` themselves give there remain.
void drop_outdated(const std::string& path, const JsonValue& root, const Library& library,
                   Changes& changes);

}  // namespace stepcast
