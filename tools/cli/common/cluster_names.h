// Gives the name of a GPU, such as "4x3090" or "t4", the same meaning in every command.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// Rewrites the cluster's name in the command line `words`, which begins with the program and the
/// command. A name with a count, such as "4x3090", becomes a topology and --gpus. The name of a
/// card becomes a topology that is large enough for --gpus.
void spell_out_cluster(std::vector<std::string>& words, const Command& command);

/// Returns `topology` as JSON text with nodes of `gpus_per_node` GPUs, and prints what that
/// assumes. Returns `topology` itself for 0.
std::string with_gpus_per_node(const std::string& topology, std::int64_t gpus_per_node,
                               const Library& library);

/// Declares --gpus-per-node.
Option& declare_gpus_per_node(Options& options, std::int64_t& gpus_per_node);

}  // namespace stepcast::cli
