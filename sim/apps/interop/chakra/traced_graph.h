// Reduces the nodes of one rank's Chakra trace to the facts that the simulation needs.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/apps/interop/chakra/chakra_file.h"
#include "sim/apps/interop/kineto/event_names.h"
#include "sim/base/quantity.h"
#include "sim/program/job.h"

namespace stepcast {

/// Assigns channel (communicator) IDs to the process groups and point-to-point connections of a
/// Chakra trace. All ranks share one table of channels, and groups that have no rank in common can
/// share a channel ID.
class TracedChannels {
 public:
  /// Reads the process groups from `groups_file`, unless that path is empty. Throws Error(kInput)
  /// if the file is invalid. Keeps a reference to `job`, whose ranks must already exist; group()
  /// and way() add process groups and peers to `job`.
  TracedChannels(Job& job, const std::string& groups_file);

  /// Adds the process groups that PyTorch lists in `text` (ChakraNode::process_groups). Definitions
  /// from the groups file take precedence. Text that cannot be parsed is ignored, because PyTorch
  /// truncates long lists.
  void add_pytorch_groups(const std::string& text);
  /// Returns the largest process group size that add_pytorch_groups() has seen, or 0 if it has seen
  /// no group.
  std::int64_t recorded_ranks() const { return recorded_ranks_; }

  /// Returns the process group `name` of rank `member`, and assigns the group a communicator
  /// (channel) on first use. Throws Error: kInput if the group is unknown or lacks the rank,
  /// kUnsupported if no channel is left. The caller must prefix the error message with the trace
  /// node.
  const Group& group(const std::string& name, Rank member);
  /// Returns the sender's communicator (channel) for the ordered message stream `number` from rank
  /// `from` to rank `to`. Throws Error: kInput for invalid ranks, kUnsupported if no channel is
  /// left. The caller must prefix the error message with the trace node.
  Channel way(std::int64_t from, std::int64_t to, std::int64_t number);

  const std::vector<ChannelRow>& rows() const { return rows_; }

 private:
  /// Returns the first communicator (channel) of `kind` for which `is_free` returns true, or adds a
  /// new one.
  template <typename IsFree>
  Channel free_channel(ChannelKind kind, IsFree is_free);

  Job& job_;
  std::int64_t recorded_ranks_ = 0;
  std::vector<ChannelRow> rows_;
  std::map<std::string, Group> groups_;
  /// The key in `groups_`, by name and rank, of a group whose name other ranks' group has too.
  std::map<std::pair<std::string, Rank>, std::string> namesakes_;
  std::map<std::string, std::uint32_t> placed_;  ///< index into Job::groups, by group name
  std::map<std::tuple<std::int64_t, std::int64_t, std::int64_t>, Channel> ways_;
};

/// The peak FLOP/s and memory bandwidth of a GPU. A traced kernel that has no duration is timed as
/// max(num_ops / `flops`, tensor_size / `bandwidth`), as in ASTRA-sim's roofline mode.
struct Roofline {
  FlopsPerSec flops;
  BytesPerSec bandwidth;
};

struct TracedOp {
  ChakraNode::Type type{};
  std::int64_t amount = 0;  ///< a kernel's duration in nanoseconds, or a transfer's size in bytes
  Channel channel{};
  CollectiveKind kind{};
  KernelClass kernel_class = KernelClass::kOther;
  std::int64_t flops = 0;  ///< a kernel's FLOPs, if the trace records them

  std::uint32_t stream() const {
    return type == ChakraNode::Type::kCompute ? 0 : 1 + static_cast<std::uint32_t>(channel);
  }
  auto operator<=>(const TracedOp&) const = default;
};

struct TracedNode {
  std::uint64_t id = 0;  ///< the node's ID in the trace file
  /// The node's kernel or transfer. Empty if the node takes no time and only connects dependencies.
  std::optional<TracedOp> op = {};
  std::int64_t tag = 0;                   ///< the tag of a send or receive
  std::vector<std::uint32_t> after = {};  ///< indices of earlier nodes that must finish first

  bool is(ChakraNode::Type type) const { return op && op->type == type; }
  auto operator<=>(const TracedNode&) const = default;
};

/// The trace nodes of one rank in topological order. Ties are broken by start time, and then by
/// position in the file.
using TracedGraph = std::vector<TracedNode>;

/// Builds the dependency graph of `rank` from the `nodes` of its trace `file`, and registers the
/// rank's communicators in `channels`. Throws an Error that names the file and the node: kInput for
/// invalid attributes and missing or cyclic dependencies, kUnsupported for nodes that the simulator
/// cannot model.
TracedGraph traced_graph(const std::string& file, const std::vector<ChakraNode>& nodes, Rank rank,
                         TracedChannels& channels, const std::optional<Roofline>& roofline);

}  // namespace stepcast
