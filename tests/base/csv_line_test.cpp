#include "sim/base/csv/csv_line.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

TEST(CsvLine, FormulasBecomeText) {
  EXPECT_EQ(csv_line({"=1+1", "+A1", "-2+3", "@A1", "\t=A1", "-inf"}),
            "'=1+1,'+A1,'-2+3,'@A1,'\t=A1,'-inf\n");
  EXPECT_EQ(csv_line({"=SUM(1,\"2\")"}), "\"'=SUM(1,\"\"2\"\")\"\n");
}

TEST(CsvLine, NumbersAndOtherTextAreUnchanged) {
  EXPECT_EQ(csv_line({"-1", "-2.5e-3", "a=b", ""}), "-1,-2.5e-3,a=b,\n");
}

}  // namespace
}  // namespace stepcast
