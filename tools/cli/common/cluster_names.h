// Gives the name of a GPU, such as "4x3090" or "t4", the same meaning in every command.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// Replaces a counted name among the arguments of `command` by its machine and --gpus, and a card
/// by the machine that has the GPUs of --gpus. `words` begins with the program and the command.
void spell_out_cluster(std::vector<std::string>& words, const Command& command);

/// Returns `topology` as JSON text with nodes of `gpus_per_node` GPUs, and prints what that
/// assumes. Returns `topology` itself for 0.
std::string with_gpus_per_node(const std::string& topology, std::int64_t gpus_per_node,
                               const Library& library);

/// Declares --gpus-per-node.
Option& declare_gpus_per_node(Options& options, std::int64_t& gpus_per_node);

}  // namespace stepcast::cli
