#include "sim/base/csv/csv.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

std::string failure_of(const std::string& text) {
  try {
    parse_csv(text, "t.csv");
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kInput);
    return error.what();
  }
  return "";
}

TEST(Csv, ReadsQuotedCommasQuotesAndLineBreaks) {
  const CsvTable table = parse_csv("id,notes\r\n1,\"a, \"\"b\"\"\nc\"\r\n2,\r\n", "t.csv");
  ASSERT_EQ(table.records.size(), 2u);
  EXPECT_EQ(table.header, (std::vector<std::string>{"id", "notes"}));
  EXPECT_EQ(table.records[0].fields[1], "a, \"b\"\nc");
  EXPECT_EQ(table.records[1].fields[1], "");
}

TEST(Csv, CountsLinesThroughEmbeddedBreaks) {
  const CsvTable table = parse_csv("a,b\n\"x\ny\nz\",1\n2,3\n", "t.csv");
  EXPECT_EQ(table.records[0].line, 2);
  EXPECT_EQ(table.records[1].line, 5);
}

TEST(Csv, AcceptsAMissingLastLineBreakAndAByteOrderMark) {
  const CsvTable table = parse_csv("\xEF\xBB\xBFid,x\n1,2", "t.csv");
  EXPECT_EQ(table.header[0], "id");
  EXPECT_EQ(table.records.at(0).fields[1], "2");
}

TEST(Csv, NamesLineAndColumnOfBadQuoting) {
  EXPECT_NE(failure_of("a,b\n1,x\"y\n").find("t.csv:2"), std::string::npos);
  EXPECT_NE(failure_of("a,b\n1,x\"y\n").find("b "), std::string::npos);
  EXPECT_NE(failure_of("a,b\n1,\"open\n\n").find("never closed"), std::string::npos);
  EXPECT_NE(failure_of("a,b\n1,\"x\"y\n").find("closing quote"), std::string::npos);
}

TEST(Csv, RefusesRaggedRecordsAndBadHeaders) {
  EXPECT_NE(failure_of("a,b\n1,2\n1,2,3\n").find("t.csv:3"), std::string::npos);
  EXPECT_NE(failure_of("a,b\n1\n").find("1 fields"), std::string::npos);
  EXPECT_NE(failure_of("a,b,a\n").find("twice"), std::string::npos);
  EXPECT_NE(failure_of("a,,b\n1,2,3\n").find("column 2, which has no name"), std::string::npos);
  EXPECT_NE(failure_of("").find("empty"), std::string::npos);
}

TEST(Csv, MissingFileIsAnInputOutputError) {
  try {
    read_csv_file("/nonexistent/x.csv");
    FAIL() << "read a file that is not there";
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kIo);
    EXPECT_NE(std::string(error.what()).find("/nonexistent/x.csv"), std::string::npos);
  }
}

/// A table of two columns and two rows as spreadsheets save it: x is 1.5 and 1,024, n 8 and 2048.
double sum_of(const std::string& text) {
  const CsvTable table = parse_csv(text, "t.csv");
  EXPECT_EQ(table.header, (std::vector<std::string>{"id", "x", "n_gpus"})) << text;
  EXPECT_EQ(table.records.size(), 2u) << text;
  double sum = 0;
  for (const CsvRecord& record : table.records) {
    const CsvCells cells(table, record);
    sum += cells.number("x").value_or(-1e6) +
           static_cast<double>(cells.integer("n_gpus").value_or(-1'000'000));
  }
  return sum;
}

TEST(Csv, EveryOrdinaryFormGivesTheSameFigures) {
  using namespace std::string_literals;
  const std::string body = "a,1.5,8\nb,1024,2048\n";
  const double sum = 1.5 + 8 + 1024 + 2048;
  for (const std::string& text : std::vector<std::string>{
           "id,x,n_gpus\n" + body,
           "id,x,n_gpus\ra,1.5,8\rb,1024,2048\r"s,  // old Mac
           "id;x;n_gpus\na;1.5;8\nb;1024;2048\n"s,
           "id;x;n_gpus\na;1,5;8\nb;1024;2048\n"s,
           "id\tx\tn_gpus\na\t1.5\t8\nb\t1,024\t2,048\n"s,
           "id;x;n_gpus\na;1,5;8,0\nb;1.024;2.048\n"s,
           "id;x;n_gpus\na;1,5;8\nb;1\xC2\xA0"s + "024;2 048\n",
           "id,x,n_gpus\na,1.5,8.0\nb,\"1,024\",\"2,048.00\"\n"s,
           "id , X,N Gpus\n a , 1.5 , 8\nb, \"1024\",2.048E+03\n"s,
           "id,x,n-gpus,,\n,,,,\na,1.5,8,,\n\n  \nb,1024,2048,,\n,,,,\n"s,
           "Runs of May\n\nid,x,n_gpus\n" + body,
           "Runs,,\n,,\nid,x,n_gpus\n,s,-\n" + body + "Total,1025.5,2056\n",
           "sep=;\r\nid;x;n_gpus\r\na;1.5;8\r\nb;1024;2048\r\n"s,
       })
    EXPECT_EQ(sum_of(text), sum) << text;
  std::string utf16 = "\xFF\xFE";
  for (const char c : "id\tx\tn_gpus\r\na\t1.5\t8\r\nb\t1024\t2048\r\n"s) utf16 += {c, '\0'};
  EXPECT_EQ(sum_of(utf16), sum);
}

TEST(Csv, RowsMayBeNumberedByAColumnWithoutAName) {
  const CsvTable table = parse_csv(",id,x\n0,a,7\n1,b,8\n", "t.csv");  // as pandas writes it
  EXPECT_EQ(CsvCells(table, table.records.at(1)).integer("x"), 8);
}

TEST(Csv, NoBreakSpacesAreSpaces) {
  const CsvTable table = parse_csv(
      "id,x\n\xC2\xA0GPT\xC2\xA0"
      "22B ,7\n",
      "t.csv");
  EXPECT_EQ(table.records.at(0).fields[0], "GPT 22B");
}

TEST(CsvCells, TheUnitThatAColumnIsNamedAfterMayStandInItsCells) {
  const CsvTable table =
      parse_csv("step_time_s,peak_memory_gb,n_gpus\n1.42 s,30 GB,8 x\n", "t.csv");
  const CsvCells cells(table, table.records.at(0));
  EXPECT_EQ(cells.number("step_time_s"), 1.42);
  EXPECT_EQ(cells.number("peak_memory_gb"), 30);
  EXPECT_THROW(cells.integer("n_gpus"), Error);
  const CsvTable other = parse_csv("id,step_time_s\na,1420 ms\n", "t.csv");
  EXPECT_THROW(CsvCells(other, other.records.at(0)).number("step_time_s"), Error);
}

TEST(Csv, ALetterOfACodePageIsNamedByItsCell) {
  const std::string message = failure_of("id,notes\na,x\nb,caf\xE9\n");
  EXPECT_NE(message.find("t.csv:3: notes contains a character that is not UTF-8"),
            std::string::npos)
      << message;
}

TEST(CsvCells, WhatMayBeThousandsOrDecimalsIsNotGuessed) {
  // No other cell shows whether the comma is a decimal or a thousands separator.
  const CsvTable table = parse_csv("id;x\na;1,024\n", "t.csv");
  try {
    CsvCells(table, table.records[0]).number("x");
    FAIL() << "guessed";
  } catch (const Error& error) {
    EXPECT_NE(std::string(error.what()).find("t.csv:2: x = \"1,024\" is ambiguous"),
              std::string::npos)
        << error.what();
  }
  // An unambiguous cell is parsed even if other cells use another decimal separator.
  const CsvTable both = parse_csv("id;x;y\na;1,5;2.25\nb;1,024;1.024\n", "t.csv");
  EXPECT_EQ(CsvCells(both, both.records[0]).number("x"), 1.5);
  EXPECT_EQ(CsvCells(both, both.records[0]).number("y"), 2.25);
  EXPECT_THROW(CsvCells(both, both.records[1]).number("x"), Error);
}

TEST(CsvCells, MarksThatDoNotPartThousandsAreNoNumber) {
  const CsvTable table = parse_csv("id,x\na,\"1,02,4\"\nb,1.2.3\nc,12.5 s\nd,#DIV/0!\n", "t.csv");
  for (const CsvRecord& record : table.records)
    EXPECT_THROW(CsvCells(table, record).number("x"), Error) << record.fields[1];
}

TEST(CsvCells, ReadsTypesAndEmptyAsNothing) {
  const CsvTable table = parse_csv("n,x,f,empty\n12,2.5e3,1,\n", "t.csv");
  const CsvCells cells(table, table.records[0]);
  EXPECT_EQ(cells.integer("n"), 12);
  EXPECT_EQ(cells.number("x"), 2500.0);
  EXPECT_EQ(cells.flag("f"), true);
  EXPECT_EQ(cells.integer("empty"), std::nullopt);
  EXPECT_EQ(cells.number("no such column"), std::nullopt);
}

TEST(CsvCells, NamesLineColumnAndValueOfACellOfTheWrongType) {
  const CsvTable table = parse_csv("n,x\n1,2\n3,about 4\n", "t.csv");
  const CsvCells cells(table, table.records[1]);
  try {
    cells.number("x");
    FAIL() << "took text for a number";
  } catch (const Error& error) {
    const std::string text = error.what();
    EXPECT_NE(text.find("t.csv:3"), std::string::npos);
    EXPECT_NE(text.find("x = \"about 4\""), std::string::npos);
  }
  EXPECT_THROW(CsvCells(table, table.records[1]).flag("n"), Error);
}

TEST(CsvCells, RefusesInfinityAndTrailingText) {
  const CsvTable table = parse_csv("a,b\ninf,3s\n", "t.csv");
  const CsvCells cells(table, table.records[0]);
  EXPECT_THROW(cells.number("a"), Error);
  EXPECT_THROW(cells.integer("b"), Error);
}

TEST(CsvCells, AListInAnotherColumnDoesNotTurnAPointIntoThousands) {
  const CsvTable table = parse_csv("time_s,devices,n,x\n3.612,\"0,1\",8.192,\"1,250\"\n", "t.csv");
  const CsvCells cells(table, table.records[0]);
  EXPECT_THROW(cells.number("time_s"), Error);
  EXPECT_EQ(cells.integer("n"), 8192);
  EXPECT_EQ(cells.number("x"), 1.25);
  const CsvTable shown = parse_csv("id,time_us\na,3.612\nb,\"7,5\"\n", "t.csv");
  EXPECT_EQ(CsvCells(shown, shown.records[0]).number("time_us"), 3612);
}

TEST(Csv, ARowOfUnitsMustAgreeWithTheNamesOfTheColumns) {
  EXPECT_NE(failure_of("id,step_time_s\n,ms\na,3612\n").find("t.csv:2: step_time_s has the unit"),
            std::string::npos);
  EXPECT_NE(failure_of("id,peak_memory_gb\n,[MiB]\na,30000\n"), "");
  EXPECT_EQ(failure_of("id,step_time_s,peak_memory_gb,n_gpus\n-,seconds,(GB),count\na,1,2,8\n"),
            "");
}

TEST(CsvCells, ANoteDoesNotDecideTheDecimalMark) {
  for (const char* text : {"x,Notes\n1.234,\"2,4\"\n", "x;GPU IDs\n1.234;0,1\n"}) {
    const CsvTable table = parse_csv(text, "t.csv");
    EXPECT_EQ(CsvCells(table, table.records[0]).number("x"), 1.234) << text;
  }
}

}  // namespace
}  // namespace stepcast
