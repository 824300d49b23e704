#include "kernels/gpu_profiler/uneven_sizes.h"

#include <cmath>

namespace stepcast {

std::vector<std::int64_t> group_sizes(std::int64_t groups, std::int64_t mean, bool unequal,
                                      std::int64_t multiple) {
  std::vector<std::int64_t> sizes;
  std::int64_t begin = 0;
  for (std::int64_t group = 0; group < groups; ++group) {
    // To make the load uneven, pair up the experts and move tokens from the first of each pair to
    // the second. Later pairs move more tokens.
    const bool gives = unequal && group % 2 == 0 && group + 1 < groups;
    const std::int64_t given = gives ? mean * (group / 2 + 1) / (groups / 2 * 2) : 0;
    const std::int64_t end = ((group + 1) * mean - given) / multiple * multiple;
    sizes.push_back(end - begin);
    begin = end;
  }
  return sizes;
}

DocumentSizes document_sizes(const AttentionDims& dims) {
  if (dims.document <= 0 || dims.document >= dims.keys) return {};
  // The sequence is split into one long document of length a and n - 1 documents of length b. The
  // lengths must sum to `dims.keys`. Their squares, which measure attention work, must sum to
  // dims.keys * dims.document. Eliminating b gives a quadratic equation for a.
  const std::int64_t count = (dims.keys + dims.document - 1) / dims.document;
  const auto n = static_cast<double>(count), keys = static_cast<double>(dims.keys);
  const double excess = std::max(keys * (static_cast<double>(dims.document) - keys / n), 0.0);
  const std::int64_t longest = std::llround(keys / n + std::sqrt(excess * (n - 1) / n));
  DocumentSizes sizes;
  std::int64_t begin = 0;
  for (std::int64_t i = 0; i < count; ++i) {
    const std::int64_t end = longest + (dims.keys - longest) * i / (count - 1);
    if (end == begin) continue;
    sizes.keys.push_back(end - begin);
    sizes.queries.push_back(end * dims.queries / dims.keys - begin * dims.queries / dims.keys);
    begin = end;
  }
  return sizes;
}

}  // namespace stepcast
