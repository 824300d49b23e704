// Reduces a job with many data-parallel replicas to a few that stand for all of them.
//
// On a non-blocking fabric with equal nodes, only the links within the nodes and their NICs limit a
// transfer, so it does not matter where a node is. A period is a number of consecutive replicas
// that fill whole nodes in each stage, and such that every communicator either lies within one
// period or has the same ranks in all of them. All periods are then equivalent. The slice keeps
// two, and a communicator that spans them loads their links like the whole one, and is timed with
// its size. Folding then visits the ranks of two periods instead of all.
#pragma once

#include <optional>
#include <span>

#include "sim/engine/channels.h"

namespace stepcast {

/// Returns whether the switches never limit a transfer between the nodes, which are all alike.
bool is_non_blocking(const Topology& topology);

/// Returns how many of `gpus` are in each node, or 0 unless they are the same GPUs of every node.
std::size_t gpus_in_each_node(std::span<const Rank> gpus, std::size_t node_gpus);

struct JobSlice {
  Job job;  ///< without programs, which the caller lends it
  GroupScale scale;
};

/// Returns two periods of `job`, or nothing if it has fewer than four.
std::optional<JobSlice> slice_of(const Job& job, std::size_t node_gpus);

/// Returns the fabric of a slice's nodes: those of a non-blocking `topology`, on one switch.
Fabric fabric_of_slice(Topology topology, const JobSlice& slice);

/// Returns the simulation of a slice with the numbers of ranks and links of the whole job. It lists
/// no link between switches, and its ranks have the slice's numbers.
Simulation scaled_up(Simulation simulation, const JobSlice& slice);

}  // namespace stepcast
