#include "sim/base/text/text_wrap.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(TextWrap, BreaksAfterTheSeparatorAndIndents) {
  EXPECT_EQ(wrap_text("tp 8, pp 4, dp 16", 2, ", ", 14), "tp 8, pp 4,\n  dp 16\n");
  EXPECT_EQ(wrap_text("unbreakable word", 0, " ", 4), "unbreakable\nword\n");
}

}  // namespace
}  // namespace stepcast
