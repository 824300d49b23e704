#include "sim/base/text/script_template.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

constexpr EmbeddedFile kFiles[] = {
    {"run", "echo __A__ __B__\n"},
    {"parts", "import os\n#: first\na = __A__\n\n#:\nb: int\n#: last\nb = 2\n"}};

TEST(ScriptTemplate, AValueThatLooksLikeAPlaceholderIsKept) {
  EXPECT_EQ(script_text(kFiles, "run", {{"__A__", "__B__"}, {"__B__", "b"}}), "echo __B__ b\n");
}

TEST(ScriptTemplate, ASectionEndsAtTheNextMarkerOrAtTheEndOfTheFile) {
  EXPECT_EQ(script_text(kFiles, "parts:first", {{"__A__", "1"}}), "a = 1\n\n");
  EXPECT_EQ(script_text(kFiles, "parts:last"), "b = 2\n");
}

}  // namespace
}  // namespace stepcast
