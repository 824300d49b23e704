// Table lookup and its gradient for token, position and segment embeddings, unsharded or sharded by
// rows.
#pragma once

#include <cstdint>

namespace stepcast {

/// This rank holds rows first .. last - 1 of the table. ids (tokens); y and dy (tokens, width);
/// table and dtable (last - first, width); all dense.
struct EmbeddingShape {
  std::int64_t tokens = 0;
  std::int64_t width = 0;
  std::int32_t first = 0;
  std::int32_t last = 0;

  bool holds(std::int32_t id) const { return id >= first && id < last; }
};

}  // namespace stepcast
