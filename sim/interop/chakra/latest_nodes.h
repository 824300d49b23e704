// Dependency sets for converting between traces and programs. Streams execute in order, so the
// latest node of a stream represents all earlier ones.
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
