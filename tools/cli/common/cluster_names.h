// Resolves GPU names on the command line, such as "4x3090" or "t4", to topologies in the same way
// for all subcommands.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// Replaces a GPU name in the command line `words` with a topology. `words` begins with the program
/// and the subcommand. A name with a count, such as "4x3090", becomes a topology and a --gpus
/// option. A plain GPU name becomes a topology that is large enough for --gpus.
void spell_out_cluster(std::vector<std::string>& words, const Command& command);

/// Returns `topology` as JSON text, resized to `gpus_per_node` GPUs per node, and prints any
/// assumption made about the network. Returns `topology` unchanged if `gpus_per_node` is 0.
std::string with_gpus_per_node(const std::string& topology, std::int64_t gpus_per_node,
                               const Library& library);

/// Declares --gpus-per-node.
Option& declare_gpus_per_node(Options& options, std::int64_t& gpus_per_node);

}  // namespace stepcast::cli
