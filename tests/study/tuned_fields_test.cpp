#include "sim/apps/choose/study/tuned_fields.h"

#include <gtest/gtest.h>

#include <set>

#include "sim/base/error.h"

namespace stepcast {
namespace {

TEST(TunedFields, AreListsOrRanges) {
  const TunedField list = read_tuned_field("plan.between_sites.period=10,50");
  EXPECT_EQ(list.name, "plan.between_sites.period");
  EXPECT_EQ(list.values, (std::vector<std::string>{"10", "50"}));
  const TunedField range = read_tuned_field("learning_rate=1e-4..1e-1");
  EXPECT_TRUE(range.is_range());
  EXPECT_EQ(range.from, 1e-4);
  EXPECT_EQ(range.to, 0.1);
}

TEST(TunedFields, AreRefusedWhereTheySayNothing) {
  for (const char* const text : {"period", "=1,2", "a=", "a=1,,2", "a=1..", "a=2..1", "a=0..1",
                                 "a=-1..1", "a=1..inf", "a=x..2"})
    EXPECT_THROW(read_tuned_field(text), Error) << text;
}

TEST(TunedFields, TheLastOneChangesFastest) {
  const std::vector<TunedField> fields = {read_tuned_field("a=1,2"), read_tuned_field("b=x,y,z")};
  const std::vector<TunedValues> all = all_combinations(fields);
  ASSERT_EQ(all.size(), 6u);
  EXPECT_EQ(tuned_text(fields, all[1]), "a=1, b=y");
  EXPECT_EQ(tuned_text(fields, all[3]), "a=2, b=x");
}

TEST(TunedFields, PairedValuesGoTogetherAndAreCrossedWithTheRest) {
  std::vector<TunedField> fields = {read_tuned_field("a=1,2"), read_tuned_field("b=x,y,z"),
                                    read_tuned_field("c=10,20")};
  ASSERT_EQ(pair_fields(fields, {"a", "c"}), "");
  const std::vector<TunedValues> all = all_combinations(fields);
  EXPECT_EQ(std::set<TunedValues>(all.begin(), all.end()).size(), 6u);
  for (const TunedValues& values : all) EXPECT_EQ(values[0] + "0", values[2]);
  fields.push_back(read_tuned_field("d=1..100"));
  for (const TunedValues& values : some_combinations(fields, 8, 3))
    EXPECT_EQ(values[0] + "0", values[2]);
  EXPECT_EQ(pair_fields(fields, {"a", "b"}),
            "a has 2 values, but b has 3; give paired fields equally many");
}

/// The values are the midpoints of three equal log-scale bins of 1..1000: 10^0.5, 10^1.5, 10^2.5.
TEST(TunedFields, ARangeIsSpreadByItsLogarithm) {
  const std::vector<TunedValues> some = some_combinations({read_tuned_field("a=1..1000")}, 3, 1);
  EXPECT_EQ(some, (std::vector<TunedValues>{{"3.16"}, {"31.6"}, {"316"}}));
}

TEST(TunedFields, EveryPartOfEveryFieldIsTried) {
  const std::vector<TunedField> fields = {read_tuned_field("a=1..1000"), read_tuned_field("b=x,y"),
                                          read_tuned_field("c=1..2")};
  const std::vector<TunedValues> some = some_combinations(fields, 8, 5);
  std::set<std::string> firsts, lasts;
  int x = 0;
  for (const TunedValues& values : some) {
    firsts.insert(values[0]);
    lasts.insert(values[2]);
    x += values[1] == "x";
  }
  EXPECT_EQ(firsts.size(), 8u);
  EXPECT_EQ(lasts.size(), 8u);
  EXPECT_EQ(x, 4);
  EXPECT_EQ(some, some_combinations(fields, 8, 5));
  EXPECT_NE(some, some_combinations(fields, 8, 6));
}

TEST(TunedFields, AFieldIsVariedOnce) {
  EXPECT_THROW(all_combinations({read_tuned_field("a=1,2"), read_tuned_field("a=4")}), Error);
}

TEST(TunedFields, NoCombinationOfListsComesTwice) {
  const std::vector<TunedField> fields = {read_tuned_field("a=1,2,3,4"), read_tuned_field("b=x,y")};
  const std::vector<TunedValues> some = some_combinations(fields, 5, 1);
  EXPECT_EQ((std::set<TunedValues>(some.begin(), some.end()).size()), 5u);
  EXPECT_EQ(some_combinations(fields, 100, 1).size(), 8u);
}

}  // namespace
}  // namespace stepcast
