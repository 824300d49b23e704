#include "sim/apps/choose/search/balanced_layout.h"

#include <gtest/gtest.h>

#include "sim/scenario/scenario.h"

namespace stepcast {
namespace {

// 61 layers and a head of one layer need chunks of 8. The last has 7, and two more are short.
TEST(BalancedLayout, ShortensTheLastChunkByTheHeadAndTheFirstOnesByTheRest) {
  EXPECT_EQ(balanced_layout(nullptr, 61, 1, 8)->layout, "Et*7|t*7|(t*8|)*5t*7L");
  EXPECT_EQ(balanced_layout(nullptr, 64, 2, 4)->layout, "Et*16|t*16|t*17|t*15L");
  EXPECT_EQ(balanced_layout(nullptr, 4, 2, 3)->layout, "Et*2|t*2|L");
}

TEST(BalancedLayout, IsNullWhereTheEvenOneIsAsGoodOrAChunkWouldBeEmpty) {
  EXPECT_EQ(balanced_layout(nullptr, 80, 1, 8), nullptr);
  EXPECT_EQ(balanced_layout(nullptr, 4, 0, 8), nullptr);
}

TEST(BalancedLayout, PlacesEveryLayer) {
  for (std::int64_t chunks = 2; chunks <= 64; ++chunks)
    if (const auto stages = balanced_layout(nullptr, 61, 3, chunks)) {
      std::int64_t layers = 0;
      for (const PartLayers& part : stages->parts) layers += part.layers;
      EXPECT_EQ(layers, 61) << stages->layout;
      EXPECT_EQ(std::ssize(stages->parts), chunks) << stages->layout;
    }
}

// Llama 3 8B has 525 M parameters in its head and 218 M in a layer.
TEST(BalancedLayout, CountsTheHeadInLayers) {
  EXPECT_EQ(head_in_layers(load_model("llama3-8b", Library{STEPCAST_SOURCE_DIR})), 2);
}

}  // namespace
}  // namespace stepcast
