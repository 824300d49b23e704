// Reduces a job with many data-parallel replicas to a few that represent all of them.
//
// On a non-blocking fabric with equal nodes, only the links within the nodes and their NICs limit a
// transfer, so it does not matter where a node is. A tile is a number of consecutive replicas that
// fill whole nodes in each stage, and such that every communicator either lies within one tile or
// has the same ranks in all of them. All tiles are then equivalent. The reduced job keeps two. A
// communicator that spans them loads their links like the whole one, and is timed with its size.
// Folding then visits the ranks of two tiles instead of all.
#pragma once

#include <optional>
#include <span>

#include "sim/engine/channels.h"

namespace stepcast {

/// Returns how many of `gpus` are in each node, or 0 unless they are the same GPUs of every node.
std::size_t gpus_in_each_node(std::span<const Rank> gpus, std::size_t node_gpus);

struct TiledJob {
  Job job;  ///< two tiles, without programs, which the caller lends it
  GroupScale scale;
};

/// Returns two tiles of `job`, or nothing if it has fewer than four.
std::optional<TiledJob> two_tiles_of(const Job& job, std::size_t node_gpus);

/// Returns the fabric for the nodes of two tiles: those of a non-blocking `topology`, on one
/// switch.
Fabric fabric_of_tiles(Topology topology, const TiledJob& tiled);

/// Returns the simulation of two tiles with the whole job's counts of ranks and links. It lists no
/// link between switches, and its ranks are numbered as in the tiles.
Simulation scaled_up(Simulation simulation, const TiledJob& tiled);

}  // namespace stepcast
