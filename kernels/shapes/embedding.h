// Table lookup and its gradient for token, position and segment embeddings, unsharded or sharded by
// rows.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of an embedding lookup in which this rank holds rows first .. last - 1 of the embedding
/// table. The ids are (tokens), the output y and its gradient are (tokens, width), and the table
/// shard and its gradient are (last - first, width); all are dense.
struct EmbeddingShape {
  std::int64_t tokens = 0;
  std::int64_t width = 0;
  std::int32_t first = 0;
  std::int32_t last = 0;

  bool holds(std::int32_t id) const { return id >= first && id < last; }
};

}  // namespace stepcast
