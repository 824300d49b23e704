#include "tools/cli/results/method_curves.h"

#include <gtest/gtest.h>

#include "sim/apps/html/drawing/chart.h"
#include "sim/base/json_document.h"
#include "sim/base/json_merge.h"

namespace stepcast {
namespace {

/// Returns two loss curves of ten steps. One falls by 1 in each step of 2 s, and the other by 1 in
/// every two steps of 1 s.
MethodCurves two_methods() {
  MethodCurves curves{
      .name = "two", .measured_on = "four ranks", .predicted_for = "a cluster", .methods = {}};
  MethodCurve quick{.name = "quick", .losses = {}, .sent = {}, .step = Seconds(2)};
  MethodCurve slow = quick;
  slow.name = "slow, \"but\" short";
  slow.step = Seconds(1);
  for (int step = 0; step < 10; ++step) {
    quick.losses.push_back(20 - step);
    const int half = step / 2;
    slow.losses.push_back(20 - half);
    quick.sent.push_back(100 * (step + 1));
    slow.sent.push_back(10 * (step + 1));
  }
  curves.methods = {quick, slow};
  return curves;
}

TEST(MethodCurves, AreComparedAtALossThatAllComeTo) {
  const MethodCurves curves = two_methods();
  EXPECT_EQ(common_loss(curves), 16);  // 20 - 9 / 2
  EXPECT_EQ(steps_to(curves.methods[0], 16), 5);
  EXPECT_EQ(steps_to(curves.methods[1], 16), 9);
  EXPECT_EQ(steps_to(curves.methods[1], 1), 0);
  const JsonDocument document = parse_json(to_json(methods_answer(curves)), "curves");
  const std::vector<JsonValue> methods = document.root().member("methods")->elements();
  ASSERT_EQ(methods.size(), 2u);
  EXPECT_EQ(methods[0].member("predicted_time_to_common_loss_s")->as_number(), 10);
  EXPECT_EQ(methods[1].member("predicted_time_to_common_loss_s")->as_number(), 9);
}

TEST(MethodCurves, TableAndFileSayWhatIsMeasuredAndWhatIsSimulated) {
  const MethodCurves curves = two_methods();
  const std::string table = to_text(document_of(methods_answer(curves), Detail::kUsual));
  EXPECT_NE(table.find("measured:  four ranks\nsimulated: a cluster\n"), std::string::npos)
      << table;
  const std::string csv = to_csv(methods_answer(curves));
  EXPECT_EQ(csv.substr(0, csv.find('\n', 80)),
            "method,step,measured_loss,measured_bytes_sent_per_rank,predicted_s,warnings\n"
            "quick,1,20,100,2,");
  EXPECT_NE(csv.find("\n\"slow, \"\"but\"\" short\",10,16,100,10,\n"), std::string::npos) << csv;
  const std::string svg = methods_svg(curves);
  EXPECT_NE(svg.find("seconds, simulated for a cluster"), std::string::npos);
  EXPECT_NE(svg.find("steps, measured"), std::string::npos);
}

TEST(MethodCurves, AWarningStaysWithItsMethod) {
  MethodCurves curves = two_methods();
  curves.methods[0].prediction = noted({warning_note("stack_beyond_fit", "not fitted")});
  const Answer answer = methods_answer(curves);
  EXPECT_NE(to_text(document_of(answer, Detail::kUsual)).find("quick: not fitted"),
            std::string::npos);
  const std::string csv = to_csv(answer);
  EXPECT_NE(csv.find("\nquick,1,20,100,2,not fitted\n"), std::string::npos) << csv;
  EXPECT_TRUE(csv.ends_with(",10,16,100,10,\n")) << csv;
}

TEST(MethodCurves, LossesAreSmoothedOverATwentieth) {
  MethodCurve curve;
  for (int step = 0; step < 60; ++step) curve.losses.push_back(step);
  EXPECT_EQ(smoothed_loss(curve, 1), 0);
  EXPECT_EQ(smoothed_loss(curve, 60), 58);  // of 57, 58, 59
}

TEST(Chart, TicksAreRoundAndEncloseAllValues) {
  EXPECT_EQ(round_ticks(0, 10, 5), (std::vector<double>{0, 2, 4, 6, 8, 10}));
  EXPECT_EQ(round_ticks(3, 4.9, 4), (std::vector<double>{3, 3.5, 4, 4.5, 5}));
  EXPECT_EQ(round_ticks(0, 0, 4).front(), 0);
}

std::string merged(const char* base, const std::vector<const char*>& changes,
                   std::vector<std::string_view> keys = {}) {
  std::vector<JsonValue> values;
  for (const char* change : changes) values.push_back(parse_json(change, "change").root());
  std::string text = merged_json(parse_json(base, "base").root(), values, keys);
  text.pop_back();
  return text;
}

TEST(JsonMerge, ReplacesMembersOneByOne) {
  EXPECT_EQ(merged(R"({"a": {"b": 1, "c": 0.5}, "d": [1]})", {R"({"a": {"b": 2}})"}),
            R"({"a": {"b": 2, "c": 0.5}, "d": [1]})");
  EXPECT_EQ(
      merged(R"({"a": {"b": 1}})", {R"({"a": {"b": 2}})", R"({"a": {"b": null, "e": true}})"}),
      R"({"a": {"e": true}})");
  EXPECT_EQ(merged(R"({"a": 1, "b": 1})", {R"({"a": 2, "b": 2, "c": 2})"}, {"b"}),
            R"({"a": 1, "b": 2})");
  // Once a scalar has replaced an object, a later merge does not restore the object's keys.
  EXPECT_EQ(merged(R"({"a": {"b": 1}})", {R"({"a": 5})", R"({"a": {"c": 3}})"}),
            R"({"a": {"c": 3}})");
}

// The first two cases are from appendix A of RFC 7396.
TEST(JsonMerge, KeepsTheNullsOfTheBase) {
  EXPECT_EQ(merged(R"({"e": null})", {R"({"a": 1})"}), R"({"e": null, "a": 1})");
  EXPECT_EQ(merged("{}", {R"({"a": {"bb": {"ccc": null}}})"}), R"({"a": {"bb": {}}})");
  EXPECT_EQ(merged(R"({"a": {"b": null}})", {}), R"({"a": {"b": null}})");
}

}  // namespace
}  // namespace stepcast
