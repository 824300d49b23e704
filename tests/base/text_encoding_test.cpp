#include "sim/base/text_encoding.h"

#include <gtest/gtest.h>

#include "sim/base/error.h"
#include "sim/base/json_document.h"

namespace stepcast {
namespace {

using namespace std::string_literals;

TEST(TextEncoding, ACutKeepsCharactersWhole) {
  EXPECT_EQ(cut_to_bytes("caf\xC3\xA9", 5), "caf\xC3\xA9");
  EXPECT_EQ(cut_to_bytes("caf\xC3\xA9", 4), "caf...");
}

TEST(TextEncoding, MarksAndUtf16BecomePlainUtf8) {
  EXPECT_EQ(utf8_text("{\"a\": 1}", "f"), "{\"a\": 1}");
  EXPECT_EQ(utf8_text("\xEF\xBB\xBF{}", "f"), "{}");
  EXPECT_EQ(utf8_text("\xFF\xFE{\0}\0"s, "f"), "{}");
  EXPECT_EQ(utf8_text("\xFE\xFF\0{\0}"s, "f"), "{}");
  EXPECT_EQ(utf8_text("\xFF\xFE\0\0{\0\0\0"s, "f"), "{");
  EXPECT_EQ(utf8_text("\xFF\xFE"s, "f"), "");
  EXPECT_EQ(utf8_text("\0\0\0\0log"s, "f"), "\0\0\0\0log"s);  // a log that was truncated while open
  // U+00E9, U+20AC and U+1F600 take two, three and four bytes in UTF-8.
  EXPECT_EQ(utf8_text("\xFF\xFE\xE9\0\xAC\x20\x3D\xD8\0\xDE"s, "f"),
            "\xC3\xA9\xE2\x82\xAC\xF0\x9F\x98\x80");
}

TEST(TextEncoding, WhatIsNoTextIsRefused) {
  EXPECT_THROW(utf8_text("\xFF\xFE{\0}"s, "f"), Error);      // cut
  EXPECT_THROW(utf8_text("\xFF\xFE\x3D\xD8"s, "f"), Error);  // half a pair
  EXPECT_THROW(utf8_text("{\0}\0"s, "f"), Error);            // no byte order mark
  EXPECT_THROW(utf8_text("\0{\0}"s, "f"), Error);
}

TEST(TextEncoding, BytesOfCodePagesAreFound) {
  EXPECT_EQ(first_invalid_utf8("plain, \xC3\xA9, \xF0\x9F\x98\x80"), std::nullopt);
  EXPECT_EQ(first_invalid_utf8("caf\xE9,1"), 3u);     // Windows-1252
  EXPECT_EQ(first_invalid_utf8("ab\xC3"), 2u);        // cut
  EXPECT_EQ(first_invalid_utf8("\xC0\xAF"), 0u);      // longer than needed
  EXPECT_EQ(first_invalid_utf8("\xED\xA0\x80"), 0u);  // half a surrogate pair
}

TEST(TextEncoding, JsonOfNotepadAndPowerShellIsRead) {
  for (const std::string& text :
       {"\xEF\xBB\xBF{\"tp\": 8}"s, "\xFF\xFE{\0\"\0t\0p\0\"\0:\0\x38\0}\0"s})
    EXPECT_EQ(parse_json(text, "a.json").root().member("tp")->as_integer(), 8);
}

TEST(TextEncoding, TerminalCodesLeaveOnlyTheVisibleText) {
  // `tput sgr0` prints ESC ( B, and Rich ends its links with the string terminator.
  EXPECT_EQ(without_terminal_codes("\033[1;32m1500\033(B\033[m ms"), "1500 ms");
  EXPECT_EQ(without_terminal_codes("\033]8;;a.py\033\\a\033]8;;\033\\ 1.5 s"), "a 1.5 s");
  EXPECT_EQ(without_terminal_codes("\033]0;title\a\033[?25l1\033[3\n2 s\033"), "1\n2 s");
}

TEST(TextEncoding, AConfigFromPythonMayHaveBothInfinities) {
  const JsonDocument config = parse_json(R"({"model_type": "a", "x": [-Infinity,Infinity]})", "f");
  EXPECT_EQ(config.root().member("x")->elements().size(), 2u);
}

}  // namespace
}  // namespace stepcast
