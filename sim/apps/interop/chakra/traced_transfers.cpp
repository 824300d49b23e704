#include "sim/apps/interop/chakra/traced_transfers.h"

#include <algorithm>
#include <map>
#include <utility>

#include "sim/base/error.h"

namespace stepcast {
namespace {

/// Identifies a communicator: (kNone, group index) for a process group, or (sender, sender's
/// channel) for a point-to-point connection.
using CommunicatorKey = std::pair<Rank, std::uint32_t>;

CommunicatorKey communicator_of(const TracedOp& op, Rank rank, const Job& job,
                                const std::vector<ChannelRow>& channels) {
  const auto channel = static_cast<std::uint32_t>(op.channel);
  if (op.type == ChakraNode::Type::kSend) return {rank, channel};
  const std::uint32_t other = job.ranks[rank].at(op.channel);
  if (op.type == ChakraNode::Type::kCollective) return {kNone, other};
  return {other, static_cast<std::uint32_t>(channels[channel].meets)};
}

void add_member(MatchedGraphs& matched, const Job& job, std::uint32_t number, NodeRef ref) {
  TracedTransfer& transfer = matched.transfers[number];
  transfer.members.push_back(ref);
  const TracedOp &op = *matched.node(ref).op, &first = *matched.node(transfer.members[0]).op;
  const bool may_differ =
      op.type == ChakraNode::Type::kCollective && op.kind == CollectiveKind::kAllToAll;
  if (op.kind != first.kind || (op.amount != first.amount && !may_differ))
    throw Error(ErrorKind::kInput, describe_transfer(matched, job, transfer.members[0]) + " and " +
                                       describe_transfer(matched, job, ref) +
                                       " do not meet: their kinds and sizes must be equal");
  transfer.bytes = std::max(transfer.bytes, op.amount);
  matched.transfer_of[ref.rank][ref.index] = number;
}

void require_all_members(const MatchedGraphs& matched, const Job& job,
                         const TracedTransfer& transfer) {
  const NodeRef first = transfer.members.front();
  const TracedOp& op = *matched.node(first).op;
  const std::uint32_t other = job.ranks[first.rank].at(op.channel);
  const std::vector<Rank> pair = {first.rank, other};
  const std::vector<Rank>& ranks =
      op.type == ChakraNode::Type::kCollective ? job.groups[other].ranks : pair;
  if (transfer.members.size() == ranks.size()) return;
  const Rank absent = *std::ranges::find_if(ranks, [&](Rank rank) {
    return std::ranges::count(transfer.members, rank, &NodeRef::rank) == 0;
  });
  throw Error(ErrorKind::kInput, describe_transfer(matched, job, first) + " waits for rank " +
                                     std::to_string(absent) + ", which has no matching node");
}

}  // namespace

MatchedGraphs match_transfers(std::vector<const TracedGraph*> graphs, const Job& job,
                              const std::vector<ChannelRow>& channels) {
  MatchedGraphs matched{.graphs = std::move(graphs)};
  // For each (communicator, tag), the i-th communication node in every rank's trace belongs to the
  // same transfer.
  using Sequence = std::pair<std::uint32_t, std::int64_t>;
  std::map<CommunicatorKey, std::uint32_t> communicators;
  std::map<Sequence, std::vector<std::uint32_t>> transfers;
  for (Rank rank = 0; rank < matched.graphs.size(); ++rank) {
    const TracedGraph& graph = *matched.graphs[rank];
    matched.transfer_of.emplace_back(graph.size(), kNone);
    std::map<Sequence, std::size_t> counts;
    for (std::uint32_t index = 0; index < graph.size(); ++index) {
      const TracedNode& node = graph[index];
      if (!node.op || node.is(ChakraNode::Type::kCompute)) continue;
      const std::uint32_t communicator =
          communicators
              .emplace(communicator_of(*node.op, rank, job, channels), communicators.size())
              .first->second;
      std::vector<std::uint32_t>& sequence = transfers[{communicator, node.tag}];
      const std::size_t position = counts[{communicator, node.tag}]++;
      if (position == sequence.size()) {
        sequence.push_back(static_cast<std::uint32_t>(matched.transfers.size()));
        matched.transfers.push_back({.communicator = communicator});
      }
      add_member(matched, job, sequence[position], {rank, index});
    }
  }
  matched.communicators = static_cast<std::uint32_t>(communicators.size());
  for (const TracedTransfer& transfer : matched.transfers)
    require_all_members(matched, job, transfer);
  return matched;
}

std::string describe_transfer(const MatchedGraphs& matched, const Job& job, NodeRef ref) {
  const TracedNode& node = matched.node(ref);
  const std::string size = " of " + std::to_string(node.op->amount) + " B";
  const std::string peer = std::to_string(job.ranks[ref.rank].at(node.op->channel)) + ", tag " +
                           std::to_string(node.tag);
  std::string what = std::string(name_of(node.op->kind)) + size;
  if (node.is(ChakraNode::Type::kSend)) what = "send" + size + " to rank " + peer;
  if (node.is(ChakraNode::Type::kReceive)) what = "receive" + size + " from rank " + peer;
  return "node " + std::to_string(node.id) + " of rank " + std::to_string(ref.rank) + " (" + what +
         ")";
}

}  // namespace stepcast
