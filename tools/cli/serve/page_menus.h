// Lists the shipped names among which the page lets the user choose.
#pragma once

#include "sim/base/json_writer.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Writes the members "models" and "topologies", which are lists of {"name", "description",
/// "hidden", "current"}, and "schedules" and "optimizers", which are lists of names. A topology
/// also has its "gpu", its "vendor" and its list "price" in USD per GPU hour, or 0. "plan_defaults"
/// has the default of each plan field, as text. Stacks take a second to load, so the page asks for
/// them only when it shows their menu.
void write_page_menus(JsonWriter& json, const Library& library);

}  // namespace stepcast::cli
