#include "sim/lowering/written_regions.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(WrittenRegions, FindsRowsBetweenThoseOfOtherExpertsUnwritten) {
  WrittenRegions written;
  written.add(3, Layout::dense(2, 8, 0));   // elements 0 to 15
  written.add(3, Layout::dense(2, 8, 32));  // elements 32 to 47
  EXPECT_FALSE(written.overlaps(3, Layout::dense(2, 8, 16)));
  EXPECT_FALSE(written.overlaps(3, Layout::dense(2, 8, 48)));
  EXPECT_TRUE(written.overlaps(3, Layout::dense(2, 8, 24)));
  EXPECT_FALSE(written.overlaps(4, Layout::dense(2, 8, 0)));
  written.clear();
  EXPECT_FALSE(written.overlaps(3, Layout::dense(2, 8, 0)));
}

TEST(WrittenRegions, TellsColumnsOfOneMatrixApart) {
  WrittenRegions written;
  written.add(0, Layout::columns_of(4, 12, 0, 4));
  EXPECT_FALSE(written.overlaps(0, Layout::columns_of(4, 12, 4, 4)));
  EXPECT_TRUE(written.overlaps(0, Layout::columns_of(4, 12, 3, 4)));
  EXPECT_TRUE(written.overlaps(0, Layout::dense(1, 48)));
}

}  // namespace
}  // namespace stepcast
