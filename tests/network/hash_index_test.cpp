#include "sim/network/hash_index.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(HashIndex, FindsEveryEntryWhenItGrowsAndHashesCollide) {
  // Three entries share each hash, and the first hash is zero.
  const auto hash_of = [](std::uint32_t entry) { return std::uint64_t{entry / 3} << 32; };
  HashIndex index;
  const auto find = [&](std::uint32_t entry) {
    return index.find(hash_of(entry), [&](std::uint32_t known) { return known == entry; });
  };
  for (std::uint32_t entry = 0; entry < 1000; ++entry) {
    ASSERT_EQ(find(entry), std::nullopt);
    index.add(hash_of(entry), entry);
  }
  for (std::uint32_t entry = 0; entry < 1000; ++entry) EXPECT_EQ(find(entry), entry);
}

}  // namespace
}  // namespace stepcast
