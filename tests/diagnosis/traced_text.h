// Reads traces from text, as `stepcast diagnose` reads them from files.
#pragma once

#include <string>
#include <utility>

#include "sim/apps/interop/kineto/rank_timeline.h"

namespace stepcast {

/// Hands `text` to the reader in pieces of `piece_bytes`.
inline RankTimeline timeline_of_text(const std::string& text, std::size_t piece_bytes = 1 << 16) {
  std::size_t at = 0;
  const auto source = [&](std::string& piece) {
    piece = text.substr(at, piece_bytes);
    at += piece.size();
  };
  return timeline_of(read_trace_events(source, "trace.json"));
}

}  // namespace stepcast
