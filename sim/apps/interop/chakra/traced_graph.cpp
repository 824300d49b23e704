#include "sim/apps/interop/chakra/traced_graph.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <set>
#include <unordered_map>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/json_fields.h"

namespace stepcast {
namespace {

std::vector<Rank> all_ranks_of(const Job& job) {
  std::vector<Rank> ranks(job.ranks.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  return ranks;
}

constexpr std::int64_t kLongestKernelNs = std::int64_t{1} << 60;
constexpr std::int64_t kLargestTransfer = std::int64_t{1} << 40;

std::int64_t bytes_of_transfer(const ChakraNode& node) {
  if (node.comm_size == ChakraNode::kAbsent)
    throw Error(ErrorKind::kInput, "has no comm_size; give it its size in bytes, as an integer");
  if (node.comm_size < 0 || node.comm_size > kLargestTransfer)
    throw Error(ErrorKind::kInput,
                "has comm_size " + std::to_string(node.comm_size) + ", which must be 0 to 1 TiB");
  return std::max<std::int64_t>(node.comm_size, 1);
}

std::optional<TracedOp> traced_collective(const ChakraNode& node, const Group& group) {
  if (node.comm_type == ChakraNode::kAbsent)
    throw Error(ErrorKind::kInput, "has no comm_type; give it the number of its collective");
  const auto* const row =
      std::ranges::find(kChakraCollectives, node.comm_type, &ChakraCollective::comm_type);
  if (row == std::end(kChakraCollectives))
    throw Error(ErrorKind::kUnsupported,
                "has comm_type " + std::to_string(node.comm_type) +
                    ", which is not simulated; trace a gather or scatter as its messages");
  if (node.skips_dimensions && node.pg_name.empty())
    throw Error(ErrorKind::kUnsupported,
                "selects its ranks by involved_dim, which refers to the dimensions of an ASTRA-sim "
                "network; give it a pg_name, and list the ranks in a file for --groups");
  if (group.ranks.size() == 1) return {};
  const std::int64_t parts = row->kind == CollectiveKind::kAllGather ? std::ssize(group.ranks) : 1;
  const std::int64_t bytes = node.comm_type == kChakraBarrier ? 1 : bytes_of_transfer(node);
  return TracedOp{node.type, bytes * parts, group.channel, row->kind};
}

TracedOp traced_message(const ChakraNode& node, Rank rank, TracedChannels& channels) {
  const bool sends = node.type == ChakraNode::Type::kSend;
  const std::int64_t peer = sends ? node.comm_dst : node.comm_src;
  if (peer == ChakraNode::kAbsent)
    throw Error(ErrorKind::kInput,
                std::string("has no ") + (sends ? "comm_dst" : "comm_src") +
                    ", which chakra_converter omits; give it the rank of its peer");
  const Channel out = channels.way(sends ? rank : peer, sends ? peer : rank, node.comm_way);
  return {.type = node.type,
          .amount = bytes_of_transfer(node),
          .channel = sends ? out : channels.rows()[static_cast<std::size_t>(out)].meets};
}

std::optional<TracedOp> traced_kernel(const ChakraNode& node,
                                      const std::optional<Roofline>& roofline) {
  if (node.duration_ns < 0 || node.duration_ns > kLongestKernelNs)
    throw Error(ErrorKind::kInput, "must have a non-negative integer as its duration");
  TracedOp op{.type = node.type,
              .amount = node.duration_ns,
              .kernel_class = std::min(class_of_kernel(node.name), KernelClass::kOther),
              .flops = std::max<std::int64_t>(node.num_ops, 0)};
  if (op.amount > 0) return op;
  if (!node.needs_roofline()) return {};
  if (!roofline || node.num_ops < 0 || node.tensor_size < 0)
    throw Error(ErrorKind::kUnsupported,
                "has num_ops or tensor_size but no time; give it duration_micros");
  const double seconds =
      std::max(static_cast<double>(node.num_ops) / roofline->flops.value(),
               static_cast<double>(node.tensor_size) / roofline->bandwidth.value());
  op.amount = std::llround(std::clamp(1e9 * seconds, 1.0, 1.0 * kLongestKernelNs));
  return op;
}

/// Builds one rank's dependency graph from its Chakra nodes, sorting them topologically with Kahn's
/// algorithm.
class TracedGraphBuilder {
 public:
  TracedGraphBuilder(const std::string& file, const std::vector<ChakraNode>& nodes, Rank rank,
                     TracedChannels& channels, const std::optional<Roofline>& roofline)
      : file_(file),
        nodes_(nodes),
        rank_(rank),
        channels_(channels),
        roofline_(roofline),
        followers_(nodes.size()),
        missing_(nodes.size()) {}

  TracedGraph build() && {
    link_nodes();
    std::vector<std::vector<std::uint32_t>> after(nodes_.size());
    while (!ready_.empty()) {
      const std::size_t i = ready_.extract(ready_.begin()).value().second;
      add(i, std::move(after[i]));
      for (const std::size_t next : followers_[i]) {
        after[next].push_back(static_cast<std::uint32_t>(graph_.size() - 1));
        if (--missing_[next] == 0) ready_.emplace(nodes_[next].start_us, next);
      }
    }
    for (std::size_t i = 0; i < nodes_.size(); ++i)
      if (missing_[i] > 0) fail(i, "never starts: its dependencies form a cycle");
    return std::move(graph_);
  }

 private:
  void link_nodes() {
    std::unordered_map<std::uint64_t, std::size_t> places;
    for (std::size_t i = 0; i < nodes_.size(); ++i) places.emplace(nodes_[i].id, i);
    // Ignore ctrl_deps in PyTorch traces, which are recognized by their CPU ops. In those traces,
    // ctrl_deps names the calling operator and implies no execution order.
    const bool has_calls = std::ranges::count(nodes_, 1, &ChakraNode::is_cpu_op) > 0;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      const auto link = [&](std::uint64_t id) {
        if (!places.contains(id))
          fail(i, "depends on node " + std::to_string(id) +
                      ", which the file lacks; is the file complete?");
        followers_[places[id]].push_back(i);
        ++missing_[i];
      };
      std::ranges::for_each(nodes_[i].after, link);
      if (!has_calls) std::ranges::for_each(nodes_[i].ctrl_deps, link);
      if (missing_[i] == 0) ready_.emplace(nodes_[i].start_us, i);
    }
  }

  void add(std::size_t i, std::vector<std::uint32_t> after) {
    using enum ChakraNode::Type;
    const ChakraNode& source = nodes_[i];
    TracedNode node{.id = source.id, .op = op_of(i), .after = std::move(after)};
    const auto index = static_cast<std::uint32_t>(graph_.size());
    if (node.is(kSend) || node.is(kReceive)) {
      node.tag = source.comm_tag;
    } else if (node.op && source.start_us > 0) {
      // The trace has start times, which give the order of the nodes on each stream. Preserve that
      // order by making this node depend on the previous node of its stream.
      const auto [last, is_first] = last_started_.emplace(node.op->stream(), index);
      if (!is_first) node.after.push_back(std::exchange(last->second, index));
    }
    if (node.is(kReceive) && source.comm_way == ChakraNode::kAbsent) {
      // As in ASTRA-sim, a send must not wait until its receive is posted. So split the receive
      // into two nodes: the transfer, which has no dependencies on this rank, and an empty node
      // that waits for both the transfer and the receive's original dependencies.
      graph_.push_back({.id = node.id, .op = std::exchange(node.op, {}), .tag = node.tag});
      node.after.push_back(index);
    }
    graph_.push_back(std::move(node));
  }

  std::optional<TracedOp> op_of(std::size_t i) const {
    using enum ChakraNode::Type;
    const ChakraNode& node = nodes_[i];
    if (node.is_cpu_op == 1 || node.type == kMetadata) return {};
    try {
      if (node.type == kCompute) return traced_kernel(node, roofline_);
      if (node.type == kSend || node.type == kReceive)
        return traced_message(node, rank_, channels_);
      if (node.type == kCollective)
        return traced_collective(node, channels_.group(node.pg_name, rank_));
    } catch (const Error& error) {
      fail(i, error.what(), error.kind());
    }
    fail(i,
         "has type " + std::to_string(static_cast<std::int64_t>(node.type)) +
             ", but only kernels (4), messages (5, 6) and collectives (7) are simulated",
         ErrorKind::kUnsupported);
  }

  [[noreturn]] void fail(std::size_t i, const std::string& why,
                         ErrorKind kind = ErrorKind::kInput) const {
    throw Error(kind, file_ + ": node " + std::to_string(nodes_[i].id) + " " + why);
  }

  const std::string& file_;
  const std::vector<ChakraNode>& nodes_;
  Rank rank_;
  TracedChannels& channels_;
  const std::optional<Roofline>& roofline_;
  std::vector<std::vector<std::size_t>> followers_;
  /// For each node, the number of its dependencies not yet added to graph_.
  std::vector<std::size_t> missing_;
  /// The (start time, index in the file) of each pending node whose dependencies are all in graph_.
  std::set<std::pair<std::uint64_t, std::size_t>> ready_;
  std::map<std::uint32_t, std::uint32_t> last_started_;  ///< each stream's latest node in graph_
  TracedGraph graph_;
};

}  // namespace

TracedChannels::TracedChannels(Job& job, const std::string& groups_file) : job_(job) {
  groups_["0"].ranks = all_ranks_of(job);
  if (groups_file.empty()) return;
  const JsonValue root = read_json_file(groups_file).root();
  Problems problems;
  if (!root.is_object()) problems.add(root.problem("must be an object of groups: {\"1\": [0, 1]}"));
  for (const std::string& name : root.keys()) {
    Group& group = groups_[name] = {};
    std::set<std::int64_t> seen;
    for (const JsonValue& value : root.member(name)->elements()) {
      const std::int64_t rank = value.as_integer().value_or(-1);
      if (rank < 0 || rank >= std::ssize(job.ranks) || !seen.insert(rank).second)
        problems.add(
            value.problem("= " + value.excerpt() + " must be a rank that has a file, 0 to " +
                          std::to_string(job.ranks.size() - 1) + ", and appear once in its group"));
      group.ranks.push_back(static_cast<Rank>(rank));
    }
  }
  problems.raise_if_any();
}

void TracedChannels::add_pytorch_groups(const std::string& text) {
  // The JSON list of groups is embedded in the string form of a Python list, so extract it first.
  const std::size_t begin = text.find("[{"), end = text.rfind("}]");
  if (begin == std::string::npos || end == std::string::npos || end < begin) return;
  std::vector<JsonValue> entries;
  try {
    entries = parse_json(text.substr(begin, end + 2 - begin), "").root().elements();
  } catch (const Error&) {
    // Ignore an unparsable list. If a node uses one of its groups, group() reports an error that
    // suggests --groups.
    return;
  }
  for (const JsonValue& entry : entries) {
    const auto name = entry.member("pg_name"), ranks = entry.member("ranks");
    if (!name || !name->as_string() || !ranks || !ranks->is_array()) continue;
    if (const auto size = entry.member("group_size"))
      recorded_ranks_ = std::max(recorded_ranks_, size->as_integer().value_or(0));
    Group group;
    std::set<std::int64_t> with_file;
    for (const JsonValue& value : ranks->elements()) {
      const std::int64_t rank = value.as_integer().value_or(-1);
      if (rank >= 0 && rank < std::ssize(job_.ranks)) with_file.insert(rank);
      group.ranks.push_back(static_cast<Rank>(rank));
    }
    if (with_file.size() < group.ranks.size()) continue;
    // An empty list means all ranks.
    if (group.ranks.empty()) group.ranks = all_ranks_of(job_);
    const std::string key(*name->as_string());
    const std::vector<Rank>& known = groups_.emplace(key, group).first->second.ranks;
    if (std::ranges::find_first_of(group.ranks, known) != group.ranks.end()) continue;
    // Earlier releases of PyTorch give one name to all groups of a split_group() call.
    const std::string own_key = key + '\n' + std::to_string(group.ranks.front());
    if (groups_.emplace(own_key, group).second)
      for (const Rank rank : group.ranks) namesakes_[{key, rank}] = own_key;
  }
}

template <typename IsFree>
Channel TracedChannels::free_channel(ChannelKind kind, IsFree is_free) {
  for (std::size_t row = 0; row < rows_.size(); ++row)
    if (rows_[row].kind == kind && is_free(static_cast<Channel>(row), rows_[row].meets))
      return static_cast<Channel>(row);
  const auto own = static_cast<Channel>(rows_.size()),
             next = static_cast<Channel>(rows_.size() + 1);
  if (kind == ChannelKind::kGroup) {
    rows_.push_back({"collectives", kind, own, "collectives", "collectives"});
  } else {
    rows_.push_back({"a peer", ChannelKind::kSend, next, "messages", "messages"});
    rows_.push_back({"a peer", ChannelKind::kReceive, own, "messages", "messages"});
  }
  // Each channel needs its own stream, in addition to the compute stream.
  if (rows_.size() >= kMaxStreams)
    throw Error(ErrorKind::kUnsupported,
                "needs more than " + std::to_string(kMaxStreams - 1) +
                    " streams on a rank (one per process group and message direction); trace "
                    "an exchange with many peers as one all_to_all");
  return own;
}

const Group& TracedChannels::group(const std::string& name, Rank member) {
  const auto namesake = namesakes_.find({name, member});
  const auto found = groups_.find(namesake != namesakes_.end() ? namesake->second
                                  : name.empty()               ? "0"
                                                               : name);
  if (found == groups_.end())
    throw Error(ErrorKind::kInput, "has pg_name \"" + name +
                                       "\", whose ranks are not known or do not all have a file; "
                                       "list them in a file for --groups: {\"" +
                                       name + "\": [0, 1]}");
  Group& group = found->second;
  // A single-rank group does not communicate, so it needs no channel.
  if (group.ranks == std::vector{member}) return group;
  const auto [place, is_new] =
      placed_.emplace(found->first, static_cast<std::uint32_t>(job_.groups.size()));
  if (is_new) {
    group.channel = free_channel(ChannelKind::kGroup, [&](Channel channel, Channel) {
      return std::ranges::all_of(group.ranks,
                                 [&](Rank rank) { return job_.ranks[rank].at(channel) == kNone; });
    });
    for (const Rank rank : group.ranks) job_.ranks[rank].at(group.channel) = place->second;
    job_.groups.push_back(group);
  }
  if (job_.ranks[member].at(group.channel) != place->second)
    throw Error(ErrorKind::kInput, "has pg_name \"" + name + "\", and rank " +
                                       std::to_string(member) +
                                       " is not in that group; fix the groups file");
  return group;
}

Channel TracedChannels::way(std::int64_t from, std::int64_t to, std::int64_t number) {
  if (from == to || std::min(from, to) < 0 || std::max(from, to) >= std::ssize(job_.ranks))
    throw Error(ErrorKind::kInput,
                "goes from rank " + std::to_string(from) + " to rank " + std::to_string(to) +
                    "; comm_src and comm_dst must be two ranks that have a file");
  if (const auto known = ways_.find({from, to, number}); known != ways_.end()) return known->second;
  RankPlace &sender = job_.ranks[static_cast<Rank>(from)],
            &receiver = job_.ranks[static_cast<Rank>(to)];
  const Channel channel = free_channel(ChannelKind::kSend, [&](Channel out, Channel in) {
    return sender.at(out) == kNone && receiver.at(in) == kNone;
  });
  sender.at(channel) = static_cast<Rank>(to);
  receiver.at(rows_[static_cast<std::size_t>(channel)].meets) = static_cast<Rank>(from);
  return ways_[{from, to, number}] = channel;
}

TracedGraph traced_graph(const std::string& file, const std::vector<ChakraNode>& nodes, Rank rank,
                         TracedChannels& channels, const std::optional<Roofline>& roofline) {
  return TracedGraphBuilder(file, nodes, rank, channels, roofline).build();
}

}  // namespace stepcast
