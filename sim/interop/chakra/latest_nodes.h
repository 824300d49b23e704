// Dependency sets for converting between traces and programs. Streams execute in order, so the
// latest node of a stream represents all earlier ones.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

namespace stepcast {

/// A dependency set: maps each stream to the number of its latest Chakra node that is waited for;
/// later nodes have higher numbers.
using LatestNodes = std::map<std::uint32_t, std::uint32_t>;

inline void add_latest(const LatestNodes& more, LatestNodes& latest) {
  for (const auto& [stream, node] : more) latest[stream] = std::max(latest[stream], node);
}

}  // namespace stepcast
