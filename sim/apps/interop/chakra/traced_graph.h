// Reduces the nodes of one rank's Chakra trace to the facts that the simulation needs.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/interop/chakra/chakra_file.h"
#include "sim/apps/interop/chakra/traced_channels.h"
#include "sim/apps/interop/kineto/event_names.h"
#include "sim/base/quantity.h"

namespace stepcast {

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
