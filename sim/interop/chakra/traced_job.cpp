#include "sim/interop/chakra/traced_job.h"

#include <filesystem>
#include <numeric>
#include <set>
#include <unordered_map>
#include <utility>

#include "sim/interop/chakra/chakra_file.h"
#include "sim/interop/chakra/latest_nodes.h"
#include "sim/interop/chakra/traced_channels.h"
#include "sim/program/findings.h"
#include "sim/program/rendezvous.h"
#include "sim/program/verify_sequences.h"

namespace stepcast {
namespace {

/// Has only what the engine needs of a node, so that ranks which do the same compare equal.
struct TracedOp {
  ChakraNode::Type type{};
  std::int64_t amount = 0;  ///< nanoseconds or bytes
  Channel channel{};
  CollectiveKind kind{};
  std::uint32_t tag = 0;
  std::vector<std::uint32_t> after = {};  ///< ops of other streams

  std::uint32_t stream() const {
    return type == ChakraNode::Type::kCompute ? 0 : 1 + static_cast<std::uint32_t>(channel);
  }
  auto operator<=>(const TracedOp&) const = default;
};

Kernel kernel_of_time(std::int64_t nanoseconds) {
  return {.kind = KernelKind::kGemmForward, .dtype = Dtype::kBf16, .dims = {nanoseconds, 1, 1, 1}};
}

std::optional<TracedOp> traced_collective(const ChakraNode& node, const Group& group) {
  const auto* const row =
      std::ranges::find(kChakraCollectives, node.comm_type, &ChakraCollective::comm_type);
  if (row == std::end(kChakraCollectives))
    throw Error(ErrorKind::kUnsupported,
                "has comm_type " + std::to_string(node.comm_type) +
                    ", which is not simulated; trace a gather or scatter as its messages");
  if (group.ranks.size() == 1) return {};
  const std::int64_t parts = row->kind == CollectiveKind::kAllGather ? std::ssize(group.ranks) : 1;
  return TracedOp{node.type, std::max<std::int64_t>(node.comm_size, 1) * parts, group.channel,
                  row->kind};
}

/// Returns nothing for nodes that take no time on the GPU.
std::optional<TracedOp> traced_op(const ChakraNode& node, Rank rank, TracedChannels& channels) {
  using enum ChakraNode::Type;
  if (node.is_cpu_op == 1 || node.type == kMetadata) return {};
  if (node.duration_ns < 0 || node.comm_size < 0 || node.comm_size > std::int64_t{1} << 40)
    throw Error(ErrorKind::kInput,
                "must have non-negative integers as its duration and comm_size, and a comm_size of "
                "at most 1 TiB");
  if (node.type == kCollective) return traced_collective(node, channels.group(node.pg_name, rank));
  if (node.type == kSend || node.type == kReceive) {
    const bool sends = node.type == kSend;
    const Channel out =
        channels.way(sends ? rank : node.comm_src, sends ? node.comm_dst : rank, node.comm_way);
    return TracedOp{.type = node.type,
                    .amount = std::max<std::int64_t>(node.comm_size, 1),
                    .channel = sends ? out : channels.rows()[static_cast<std::size_t>(out)].meets,
                    .tag = static_cast<std::uint32_t>(node.comm_tag)};
  }
  if (node.type != kCompute)
    throw Error(ErrorKind::kUnsupported,
                "has type " + std::to_string(static_cast<std::int64_t>(node.type)) +
                    ", but only kernels (4), messages (5, 6) and collectives (7) are simulated");
  if (node.duration_ns > 0) return TracedOp{node.type, node.duration_ns};
  if (node.num_ops == 0) return {};
  throw Error(ErrorKind::kUnsupported, "has num_ops but no time; give it duration_micros");
}

/// Puts the nodes of a rank in an order that their dependencies allow (Kahn's algorithm).
class NodeOrder {
 public:
  NodeOrder(const std::string& file, const std::vector<ChakraNode>& nodes)
      : file_(file), nodes_(nodes), followers_(nodes.size()), missing_(nodes.size()) {
    std::unordered_map<std::uint64_t, std::size_t> places;
    for (std::size_t i = 0; i < nodes.size(); ++i) places.emplace(nodes[i].id, i);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      for (const std::uint64_t id : nodes[i].after) {
        if (!places.contains(id))
          fail(i, "depends on node " + std::to_string(id) +
                      ", which the file lacks; is the file complete?");
        followers_[places[id]].push_back(i);
      }
      missing_[i] = nodes[i].after.size();
      if (missing_[i] == 0) ready_.emplace(nodes[i].start_us, i);
    }
  }

  std::vector<TracedOp> ops(Rank rank, TracedChannels& channels) && {
    std::vector<TracedOp> ops;
    std::vector<LatestNodes> awaited(nodes_.size());
    while (!ready_.empty()) {
      const std::size_t i = ready_.extract(ready_.begin()).value().second;
      LatestNodes latest = std::move(awaited[i]);
      if (std::optional<TracedOp> op = op_of(i, rank, channels)) {
        for (const auto& [stream, before] : latest)
          if (stream != op->stream()) op->after.push_back(before);
        latest = {{op->stream(), static_cast<std::uint32_t>(ops.size())}};
        ops.push_back(std::move(*op));
      }
      for (const std::size_t next : followers_[i]) {
        add_latest(latest, awaited[next]);
        if (--missing_[next] == 0) ready_.emplace(nodes_[next].start_us, next);
      }
    }
    for (std::size_t i = 0; i < nodes_.size(); ++i)
      if (missing_[i] > 0) fail(i, "never starts: its data_deps form a cycle");
    return ops;
  }

 private:
  [[noreturn]] void fail(std::size_t i, const std::string& why,
                         ErrorKind kind = ErrorKind::kInput) const {
    throw Error(kind, file_ + ": node " + std::to_string(nodes_[i].id) + " " + why);
  }
  std::optional<TracedOp> op_of(std::size_t i, Rank rank, TracedChannels& channels) const {
    try {
      return traced_op(nodes_[i], rank, channels);
    } catch (const Error& error) {
      fail(i, error.what(), error.kind());
    }
  }

  const std::string& file_;
  const std::vector<ChakraNode>& nodes_;
  std::vector<std::vector<std::size_t>> followers_;
  std::vector<std::size_t> missing_;  ///< by node: dependencies that are not placed yet
  std::set<std::pair<std::uint64_t, std::size_t>> ready_;  ///< by start, then place in the file
};

What what_of(const TracedOp& op) {
  using enum ChakraNode::Type;
  if (op.type == kCompute) return Compute{.kernel = kernel_of_time(op.amount)};
  const Bytes size(op.amount);
  if (op.type == kSend) return Send{.channel = op.channel, .size = size, .tag = op.tag};
  if (op.type == kReceive) return Recv{.channel = op.channel, .size = size, .tag = op.tag};
  return Collective{.kind = op.kind, .channel = op.channel, .size = size, .dtype = Dtype::kBf16};
}

/// An event serves again once its last wait is written, since the engine's state grows with them.
Program program_of(const std::vector<TracedOp>& traced, const std::vector<ChannelRow>& channels) {
  Program program;
  program.name = "a traced rank";
  program.channels = channels;
  program.streams = {{"compute", "compute"}};
  for (const ChannelRow& row : channels)
    program.streams.push_back({row.report_key, row.report_line});
  program.calls = {{}};
  std::vector<Op>& ops = program.blocks.emplace_back(Block{.name = "trace", .ops = {}}).ops;
  std::vector<std::uint32_t> waits(traced.size());
  for (const TracedOp& op : traced)
    for (const std::uint32_t before : op.after) ++waits[before];
  std::vector<EventId> unused;
  for (std::size_t i = 0; i < traced.size(); ++i) {
    Op& op = ops.emplace_back();
    op.stream = static_cast<Stream>(traced[i].stream());
    op.what = what_of(traced[i]);
    if (waits[i] > 0 && unused.empty()) {
      op.signals = static_cast<EventId>(program.events.size());
      program.events.push_back({"ended", Scope::kStep});
    } else if (waits[i] > 0) {
      op.signals = unused.back();
      unused.pop_back();
    }
    for (const std::uint32_t before : traced[i].after) {
      op.waits_for.push_back(ops[before].signals);
      if (--waits[before] == 0) unused.push_back(ops[before].signals);
    }
  }
  return program;
}

/// Traces have no buffers, so this is all of verify() that they can fail.
void require_ranks_to_meet(const std::string& prefix, const Job& job) {
  Findings findings;
  check_sequences(job, findings);
  std::vector<Rank> ranks(job.ranks.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  const std::string wrong = findings.empty() ? find_deadlock(job, ranks) : findings.take().front();
  if (!wrong.empty())
    throw Error(ErrorKind::kInput, prefix + ": " + wrong + "; are all files of the same step?");
}

}  // namespace

TracedJob read_chakra(const std::string& prefix, std::string groups_file,
                      const std::function<void(std::size_t, std::size_t)>& progress) {
  TracedJob traced;
  Job& job = traced.job;
  std::error_code absent;
  job.ranks.resize(1);
  while (std::filesystem::exists(chakra_file_name(prefix, job.ranks.size()), absent))
    job.ranks.emplace_back();
  if (groups_file.empty() && std::filesystem::exists(prefix + ".groups.json", absent))
    groups_file = prefix + ".groups.json";
  TracedChannels channels(job, groups_file);
  std::map<std::vector<TracedOp>, std::uint32_t> programs;
  for (Rank rank = 0; rank < job.ranks.size(); ++rank) {
    const std::string file = chakra_file_name(prefix, rank);
    const std::vector<ChakraNode> nodes = read_chakra_file(file, kMostChakraNodes - traced.nodes);
    traced.nodes += std::ssize(nodes);
    traced.cpu_nodes += std::ranges::count(nodes, 1, &ChakraNode::is_cpu_op);
    std::vector<TracedOp> ops = NodeOrder(file, nodes).ops(rank, channels);
    if (ops.empty())
      throw Error(ErrorKind::kInput,
                  file + " has no GPU work; link the host and device traces first");
    job.ranks[rank].program = programs.emplace(std::move(ops), programs.size()).first->second;
    if (progress) progress(rank + 1, job.ranks.size());
  }
  job.programs.resize(programs.size());
  std::set<std::int64_t> times;
  for (const auto& [ops, number] : programs) {
    job.programs[number] = program_of(ops, channels.rows());
    for (const TracedOp& op : ops)
      if (op.type == ChakraNode::Type::kCompute) times.insert(op.amount);
  }
  for (const std::int64_t time : times)
    traced.kernels.set(
        {.kernel = kernel_of_time(time), .time = Seconds(static_cast<double>(time) / 1e9)});
  require_ranks_to_meet(prefix, job);
  return traced;
}

}  // namespace stepcast
