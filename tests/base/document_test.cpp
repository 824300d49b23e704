#include "sim/base/document/document.h"

#include <gtest/gtest.h>

#include <string>

namespace stepcast {
namespace {

TEST(Table, PadsByCharactersAndAlignsNumbersToTheRight) {
  Table table{{text_column("site"), "GPUs", "time"}};
  table.add({"Zürich", "8", "1.5 s"});
  table.add({"Oslo", "16,384", "12 ms"}).notes = {"at list prices"};
  table.add({"Rome", "nothing fits in its memory"});
  EXPECT_EQ(to_text(table),
            "  site      GPUs   time\n"
            "  Zürich       8  1.5 s\n"
            "  Oslo    16,384  12 ms\n"
            "           at list prices\n"
            "  Rome    nothing fits in its memory\n");
}

TEST(Table, MovesOnlyBareNumbersTogetherToFitATerminal) {
  const std::string name(70, 'x');
  Table bare{{text_column(""), "a", "b"}}, with_units = bare;
  bare.add({name, "1.00", "2.00"});
  with_units.add({name, "10 s", "20 s"});
  EXPECT_TRUE(to_text(bare).ends_with("x  1.00 2.00\n"));
  EXPECT_TRUE(to_text(with_units).ends_with("x  10 s  20 s\n"));
}

TEST(Document, ATerminalGetsNeitherFiguresNorWhatOnlyAPageShows) {
  const auto text_at = [](Detail detail) {
    Document document(detail, 30, 12);
    document.title("Run");
    document.input_warnings({"old prices"});
    document.figure("timeline");
    document.line("plan", "tp 8, pp 4, dp 16, recompute none", ", ");
    return to_text(document);
  };
  const std::string plan = "  plan      tp 8, pp 4, dp 16,\n            recompute none\n";
  EXPECT_EQ(text_at(Detail::kUsual), "Run\n" + plan);
  EXPECT_EQ(text_at(Detail::kPage), "Run\n  Warning: old prices\n" + plan);
}

}  // namespace
}  // namespace stepcast
