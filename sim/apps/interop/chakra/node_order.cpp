#include "sim/apps/interop/chakra/node_order.h"

#include <algorithm>
#include <functional>
#include <map>
#include <numeric>
#include <queue>
#include <set>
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

// The latency and bandwidth assumed for transfers while choosing the execution order of a Chakra
// trace's nodes. The values lie between those of NVLink and InfiniBand, and affect only that order.
constexpr std::uint64_t kNominalLatencyNs = 10'000, kNominalBytesPerNs = 100;
constexpr std::size_t kShownWaits = 8;

template <typename T>
using MinHeap = std::priority_queue<T, std::vector<T>, std::greater<>>;
using Followers = std::vector<std::vector<std::uint32_t>>;

Followers followers_in(const TracedGraph& graph) {
  Followers followers(graph.size());
  for (std::uint32_t i = 0; i < graph.size(); ++i)
    for (const std::uint32_t before : graph[i].after) followers[before].push_back(i);
  return followers;
}

class ListScheduler {
 public:
  ListScheduler(const MatchedGraphs& matched, const Job& job)
      : matched_(matched),
        job_(job),
        states_(matched.graphs.size()),
        resources_(matched.graphs.size() + matched.communicators),
        arrived_(matched.transfers.size()) {
    for (Rank rank = 0; rank < states_.size(); ++rank) {
      const TracedGraph* const graph = matched.graphs[rank];
      if (!followers_.contains(graph)) followers_[graph] = followers_in(*graph);
      for (std::uint32_t i = 0; i < graph->size(); ++i) {
        states_[rank].push_back({.missing = static_cast<std::uint32_t>((*graph)[i].after.size())});
        if ((*graph)[i].after.empty()) released_.push_back({rank, i});
      }
    }
  }

  std::vector<std::vector<std::uint32_t>> run() && {
    for (start_ready_nodes(); !running_.empty(); start_ready_nodes()) {
      ++round_;
      for (now_ = running_.top().first; !running_.empty() && running_.top().first == now_;) {
        const NodeRef ref = running_.top().second;
        running_.pop();
        resources_[resource_of(ref)].is_busy = false;
        changed_.push_back(resource_of(ref));
        for_each_member(ref, [&](NodeRef member) { finish(member); });
      }
    }
    std::vector<std::vector<std::uint32_t>> orders;
    for (Rank rank = 0; rank < states_.size(); ++rank) {
      const std::vector<State>& states = states_[rank];
      std::vector<std::uint32_t>& order = orders.emplace_back(states.size());
      std::iota(order.begin(), order.end(), 0);
      for (const std::uint32_t i : order)
        if (states[i].round == kNone) throw Error(ErrorKind::kInput, describe_deadlock({rank, i}));
      std::ranges::stable_sort(order, {}, [&](std::uint32_t i) { return states[i].round; });
    }
    return orders;
  }

 private:
  struct State {
    std::uint32_t missing = 0;  ///< the number of this node's unfinished dependencies
    /// The scheduling round (`round_`) in which the node started, or kNone if it has not started.
    std::uint32_t round = kNone;
  };
  /// A GPU or a communicator. Each runs one node of the trace graph at a time. A collective or
  /// message appears as a graph node on every participating rank, but only one of these nodes is
  /// queued in `ready`.
  struct Resource {
    MinHeap<NodeRef> ready;
    bool is_busy = false;
  };

  State& state(NodeRef ref) { return states_[ref.rank][ref.index]; }
  std::uint32_t transfer_of(NodeRef ref) const { return matched_.transfer_of[ref.rank][ref.index]; }
  std::size_t resource_of(NodeRef ref) const {
    const std::uint32_t transfer = transfer_of(ref);
    return transfer == kNone ? ref.rank
                             : states_.size() + matched_.transfers[transfer].communicator;
  }
  std::uint64_t nanoseconds_of(NodeRef ref) const {
    const std::uint32_t transfer = transfer_of(ref);
    if (transfer == kNone) return static_cast<std::uint64_t>(matched_.node(ref).op->amount);
    return kNominalLatencyNs +
           static_cast<std::uint64_t>(matched_.transfers[transfer].bytes) / kNominalBytesPerNs;
  }
  template <typename Visit>
  void for_each_member(NodeRef ref, Visit visit) const {
    if (transfer_of(ref) == kNone) return visit(ref);
    for (const NodeRef member : matched_.transfers[transfer_of(ref)].members) visit(member);
  }

  void finish(NodeRef ref) {
    for (const std::uint32_t next : followers_[matched_.graphs[ref.rank]][ref.index])
      if (--states_[ref.rank][next].missing == 0) released_.push_back({ref.rank, next});
  }

  void enqueue(NodeRef ref) {
    if (!matched_.node(ref).op) {
      state(ref).round = round_;
      return finish(ref);
    }
    if (const std::uint32_t transfer = transfer_of(ref); transfer != kNone) {
      const std::vector<NodeRef>& members = matched_.transfers[transfer].members;
      if (++arrived_[transfer] < members.size()) return;
      // Queue a point-to-point message as its send node, so that the send determines the message's
      // priority.
      ref = members[matched_.node(members[0]).is(ChakraNode::Type::kReceive) ? 1 : 0];
    }
    resources_[resource_of(ref)].ready.push(ref);
    changed_.push_back(resource_of(ref));
  }

  /// Starts ready nodes on the idle resources. All nodes are queued before any starts, so that
  /// symmetric ranks get the same order.
  void start_ready_nodes() {
    while (!released_.empty()) {
      const NodeRef ref = released_.back();
      released_.pop_back();
      enqueue(ref);
    }
    for (const std::size_t index : changed_) {
      Resource& resource = resources_[index];
      if (resource.is_busy || resource.ready.empty()) continue;
      const NodeRef ref = resource.ready.top();
      resource.ready.pop();
      resource.is_busy = true;
      for_each_member(ref, [&](NodeRef member) { state(member).round = round_; });
      running_.emplace(now_ + nanoseconds_of(ref), ref);
    }
    changed_.clear();
  }

  /// Follows the unstarted dependencies of node `ref` back to a communication node that waits only
  /// for other ranks, and returns that node. Returns `ref` itself if all its dependencies have
  /// finished.
  NodeRef blocking_transfer(NodeRef ref) {
    while (state(ref).missing > 0)
      ref.index = *std::ranges::find_if(matched_.node(ref).after, [&](std::uint32_t before) {
        return states_[ref.rank][before].round == kNone;
      });
    return ref;
  }

  NodeRef absent_member(NodeRef ref) {
    return *std::ranges::find_if(matched_.transfers[transfer_of(ref)].members,
                                 [&](NodeRef member) { return state(member).missing > 0; });
  }

  std::string describe_deadlock(NodeRef stuck) {
    NodeRef first = blocking_transfer(stuck);
    for (std::set<NodeRef> seen; seen.insert(first).second;)
      first = blocking_transfer(absent_member(first));
    std::string text = "deadlock: " + describe_transfer(matched_, job_, first);
    NodeRef ref = first;
    for (std::size_t shown = 0; shown < kShownWaits; ++shown) {
      const NodeRef absent = absent_member(ref);
      ref = blocking_transfer(absent);
      text += std::string(shown == 0 ? "" : ", which") + " waits for " +
              describe_transfer(matched_, job_, absent) + ", which depends on " +
              describe_transfer(matched_, job_, ref);
      if (ref == first) return text;
    }
    return text + ", and so on in a cycle";
  }

  const MatchedGraphs& matched_;
  const Job& job_;
  std::map<const TracedGraph*, Followers> followers_;
  std::vector<std::vector<State>> states_;  ///< the scheduling state of each node, as [rank][node]
  std::vector<Resource> resources_;  ///< one entry per rank's GPU, followed by one per communicator
  /// For each transfer, the number of participating ranks that are ready.
  std::vector<std::uint32_t> arrived_;
  std::vector<NodeRef> released_;     ///< nodes that are ready and not queued yet
  std::vector<std::size_t> changed_;  ///< resources that may be able to start a node
  MinHeap<std::pair<std::uint64_t, NodeRef>> running_;  ///< running nodes, ordered by end time
  std::uint64_t now_ = 0;    ///< the current simulated time, in nanoseconds
  std::uint32_t round_ = 0;  ///< the number of times that now_ has advanced
};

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

std::vector<std::vector<std::uint32_t>> order_nodes(const MatchedGraphs& matched, const Job& job) {
  return ListScheduler(matched, job).run();
}

}  // namespace stepcast
