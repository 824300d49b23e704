// Turns the partial description of a node or a fabric that `stepcast import` has read into a
// topology. Missing values come from the library.
#pragma once

#include <string>
#include <string_view>

#include "sim/apps/interop/topologies/fabric_sketch.h"
#include "sim/apps/interop/topologies/node_sketch.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Returns the import format of a file that describes a fabric, or "" for any other path.
std::string_view fabric_format_of_file(const std::string& file);

// import_node() and import_fabric() return the JSON text of a validated topology, which the caller
// writes to the file `output`. Both print the assumptions and warnings of the import.
std::string import_node(NodeSketch sketch, ImportOptions options, const std::string& output,
                        const Library& library);
/// Imports the description of a network fabric. `node` holds the import options that apply to both
/// node and fabric descriptions.
std::string import_fabric(FabricSketch sketch, FabricOptions options, const ImportOptions& node,
                          const std::string& output, const Library& library);

}  // namespace stepcast::cli
