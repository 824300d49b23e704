#include "kernels/launch/documents.h"

#include <gtest/gtest.h>

#include <vector>

namespace stepcast {
namespace {

// A sequence-parallel rank may start and end within a document, so every slice is tried.
TEST(Documents, TheFirstEndsWhereThePositionsRestart) {
  const std::vector<std::int32_t> all = {0, 0, 1, 2, 0, 0, 1, 2, 3, 4, 5, 6, 0, 1};
  for (std::size_t first = 0; first < all.size(); ++first)
    for (std::size_t count = 1; first + count <= all.size(); ++count) {
      std::size_t want = 1;
      while (want < count && all[first + want] != 0) ++want;
      EXPECT_EQ(tokens_of_first_document(std::span(all).subspan(first, count)),
                static_cast<std::int64_t>(want))
          << count << " tokens from " << first;
    }
}

}  // namespace
}  // namespace stepcast
