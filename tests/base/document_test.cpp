#include "sim/base/document/document.h"

#include <gtest/gtest.h>

#include <string>

#include "sim/base/document/screen.h"
#include "sim/base/text/shown_unit.h"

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
    if (document.shows(Detail::kPage)) document.insert_warnings({"old prices"});
    document.figure("timeline");
    document.line("plan", "tp 8, pp 4, dp 16, recompute none", ", ");
    return to_text(document);
  };
  const std::string plan = "  plan      tp 8, pp 4, dp 16,\n            recompute none\n";
  EXPECT_EQ(text_at(Detail::kUsual), "Run\n" + plan);
  EXPECT_EQ(text_at(Detail::kPage), "Run\n  Warning: old prices\n" + plan);
}

TEST(Screen, OmitsTheLeastNeededAndThenTheLastParts) {
  Document document(Detail::kUsual);
  document.title("Run");
  Table table{.columns = {"row"}, .has_header = false};
  table.add({"1"});
  table.add({"2"}).need = Need::kLow;
  table.add({"3"}).need = Need::kLow;
  document.table(table);
  document.gap();
  document.optional(Need::kHigh).paragraph("caution");
  document.gap();
  document.command("Next", {"stepcast predict", "a.json"});
  const std::string next = "\nNext: stepcast predict a.json\n";
  EXPECT_EQ(to_screen(document), to_text(document));
  EXPECT_EQ(to_screen(document, 7), "Run\n  1\n  2\n\n  caution\n" + next);
  EXPECT_EQ(to_screen(document, 5), "Run\n  1\n" + next);
  EXPECT_EQ(to_screen(document, 1), "Run\n  1\n" + next) << "essential parts stay";
}

TEST(ShownUnit, ARangeHasOneUnitAndThreeDigits) {
  EXPECT_EQ(unit_of_step(Seconds(433)).range(268.4, 702), "268 to 702 s");
  EXPECT_EQ(unit_of_step(Seconds(1.05)).range(0.826, 1.47), "0.826 to 1.47 s");
  EXPECT_EQ(unit_of_step(Seconds(0.9996)).text(0.9996), "1.00 s");
  EXPECT_EQ(unit_of_run(Seconds(3 * 86400)).text(3 * 86400), "3.00 days");
}

}  // namespace
}  // namespace stepcast
