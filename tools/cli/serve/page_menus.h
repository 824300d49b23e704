// Lists the built-in models, topologies, schedules and optimizers for the menus of the web page.
#pragma once

#include "sim/base/answer/figures.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Returns the contents of the page's menus. "models" and
/// "topologies" are lists of {"name", "description", "hidden", "current"}. A topology also has
/// "gpu", "vendor" and "price", its list price in USD per GPU hour or 0. "schedules" and
/// "optimizers" are lists of names. "plan_defaults" has the default of each plan field, as text.
///
/// Software stacks are omitted because they take a second to load. The page requests them when it
/// shows their menu.
Figures page_menus(const Library& library);

}  // namespace stepcast::cli
