// What something waits for, in both directions between traces and programs. Streams keep their
// order, so the latest node of each stands for all before it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

namespace stepcast {

/// Maps a stream to the number of a node; later nodes have higher numbers.
using LatestNodes = std::map<std::uint32_t, std::uint32_t>;

inline void add_latest(const LatestNodes& more, LatestNodes& latest) {
  for (const auto& [stream, node] : more) latest[stream] = std::max(latest[stream], node);
}

}  // namespace stepcast
