// A compact set of dependencies, used to convert between Chakra traces and simulator programs. It
// stores only the latest node of each stream: a stream executes in order, so waiting for that node
// also waits for the earlier nodes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

namespace stepcast {

/// The dependencies of an operation in a Chakra trace: for each stream, the number of the latest
/// trace node that the operation waits for. Later nodes have higher numbers.
using LatestNodes = std::map<std::uint32_t, std::uint32_t>;

inline void add_latest(const LatestNodes& more, LatestNodes& latest) {
  for (const auto& [stream, node] : more) latest[stream] = std::max(latest[stream], node);
}

}  // namespace stepcast
