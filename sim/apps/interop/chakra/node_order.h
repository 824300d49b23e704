// Chooses the order in which ranks issue their trace nodes. A Chakra trace is a graph whose nodes
// run when they are ready, whereas the engine runs streams in a fixed order. Sorting each rank's
// graph on its own can stall or deadlock a pipeline, so all ranks are list-scheduled together.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/chakra/traced_graph.h"

namespace stepcast {

// Matches the collectives, sends and receives of all ranks' Chakra traces with each other.

/// Identifies a trace node by its rank and its index in that rank's graph.
struct NodeRef {
  Rank rank = 0;
  std::uint32_t index = 0;
  auto operator<=>(const NodeRef&) const = default;
};

/// A collective or a point-to-point message, with the trace nodes that take part in it.
struct TracedTransfer {
  std::vector<NodeRef> members = {};
  std::int64_t bytes = 0;
  /// The index of the communicator (a process group or a point-to-point connection) that this
  /// transfer uses. A communicator runs one transfer at a time.
  std::uint32_t communicator = 0;
};

/// The trace graphs of all ranks, and the collectives and messages that connect them.
struct MatchedGraphs {
  std::vector<const TracedGraph*> graphs = {};  ///< indexed by rank; not owned
  std::vector<TracedTransfer> transfers = {};
  /// transfer_of[rank][node] is the index in `transfers` of the node's collective or message, or
  /// kNone if the node does not communicate.
  std::vector<std::vector<std::uint32_t>> transfer_of = {};
  std::uint32_t communicators = 0;

  const TracedNode& node(NodeRef ref) const { return (*graphs[ref.rank])[ref.index]; }
};

/// Groups the communication nodes of all ranks into transfers. The k-th collective of a process
/// group is matched across the group's ranks, and the k-th send is matched with the k-th receive
/// that has the same peers and tag. If the ranks of an all-to-all have different sizes, the largest
/// size is used. Throws an Error(kInput) that names the nodes if a counterpart is missing or
/// differs in kind or size.
MatchedGraphs match_transfers(std::vector<const TracedGraph*> graphs, const Job& job,
                              const std::vector<ChannelRow>& channels);

/// Describes a collective, send or receive, such as "node 7 of rank 0 (send of 64 B to rank 1, tag
/// 0)".
std::string describe_transfer(const MatchedGraphs& matched, const Job& job, NodeRef ref);

/// Returns, for each rank, the indices of its trace nodes in the order in which they start. An idle
/// GPU or communicator runs the ready node with the lowest index. Transfers are timed with a fixed
/// latency and bandwidth, so the order does not depend on the network. On a deadlock, throws an
/// Error(kInput) that names the nodes involved.
std::vector<std::vector<std::uint32_t>> order_nodes(const MatchedGraphs& matched, const Job& job);

}  // namespace stepcast
