// Pages are read back: they are well formed, say what the report says, and show names as text.
#include <gtest/gtest.h>

#include <algorithm>
#include <pugixml.hpp>
#include <sstream>

#include "sim/apps/choose/search/search_answer.h"
#include "sim/apps/html/pages/compare_page.h"
#include "sim/apps/html/pages/explain_page.h"
#include "sim/apps/html/pages/page.h"
#include "sim/apps/html/pages/plot.h"
#include "sim/apps/html/pages/report_page.h"
#include "sim/apps/html/pages/search_page.h"
#include "sim/base/text/human_text.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

const Library kLibrary{.root = STEPCAST_SOURCE_DIR};

pugi::xml_document parsed(const std::string& page) {
  pugi::xml_document document;
  const pugi::xml_parse_result result = document.load_string(page.c_str(), pugi::parse_full);
  EXPECT_TRUE(result) << result.description() << " at "
                      << page.substr(static_cast<std::size_t>(result.offset), 80);
  return document;
}

Prediction predict_with_spans(const Scenario& scenario) {
  SimulateOptions options;
  options.spans = true;
  return predict(scenario, options);
}

std::string report_page(const Scenario& scenario, const Prediction& prediction) {
  const Answer answer = prediction_answer(scenario, prediction);
  return answer.page(document_of(answer, Detail::kPage));
}

/// Returns the total length of the segments of a bar.
double length_of(const pugi::xml_node& drawing) {
  double length = 0;
  for (const pugi::xpath_node& piece : drawing.select_nodes(".//rect"))
    length += piece.node().attribute("width").as_double();
  return length;
}

/// Returns the text of `node` with ordinary spaces for those that keep a unit on its line.
std::string plain_spaces(const pugi::xml_node& node) {
  std::string text = node.text().get();
  const std::string no_break = "\u00a0";
  for (std::size_t at = 0; (at = text.find(no_break, at)) != std::string::npos;)
    text.replace(at, no_break.size(), " ");
  return text;
}

TEST(Pages, APredictionIsDrawnAndSaidInTables) {
  const Scenario scenario = load_scenario("llama3-70b-256xh100", kLibrary);
  const Prediction prediction = predict_with_spans(scenario);
  const pugi::xml_document page = parsed(report_page(scenario, prediction));
  const std::string headline = plain_spaces(page.select_node("//head/title").node());
  EXPECT_TRUE(headline.starts_with(
      "Llama 3 70B on 256 x H100: " + to_text(prediction.report.expected_step_time) + " per step"))
      << headline;
  // The compute and idle segments together fill the whole bar of the step.
  EXPECT_NEAR(length_of(page.select_node("//svg[text='computing']").node()) / kBarsLength, 1, 0.01);
  // A row for each stage, in the last table but one.
  EXPECT_EQ(page.select_nodes("//td[starts-with(., 'stage ')]").size(), 4U);
  // Four stages run 64 microbatches forwards and backwards.
  EXPECT_GE(page.select_nodes("//rect[contains(title, 'forward, microbatch')]").size(), 4U * 60);
}

/// Returns the sentence below an open heading, or "" if there is no such heading.
std::string sentence_below(const pugi::xml_document& page, const std::string& heading) {
  const std::string path = "//h2[.='" + heading + "'][not(ancestor::details)]/following::p";
  return plain_spaces(page.select_node(path.c_str()).node());
}

TEST(Pages, PicturesAreOpenAndSayWhatToSee) {
  // With one microbatch, only one of two stages works at a time.
  Scenario scenario = load_scenario("gpt-22b-8xa100-full", kLibrary);
  scenario.plan.tp = 4;
  scenario.plan.pp = 2;
  scenario.topology.device.memory_capacity = Bytes(std::int64_t{16} << 30);
  const pugi::xml_document page = parsed(report_page(scenario, predict_with_spans(scenario)));
  EXPECT_TRUE(plain_spaces(page.select_node("//h1").node()).ends_with("does not fit"));
  EXPECT_NE(sentence_below(page, "Timeline").find("pipeline bubble"), std::string::npos);
  // Adam's state takes 12 of the 18 bytes of a parameter.
  EXPECT_NE(
      sentence_below(page, "Memory").find("more than it has; the largest part is the optimizer"),
      std::string::npos);
  EXPECT_NE(sentence_below(page, "Network").find("GPU links"), std::string::npos);

  const Scenario one_gpu = load_scenario("live-tiny-1", kLibrary);
  const pugi::xml_document small = parsed(report_page(one_gpu, predict_with_spans(one_gpu)));
  EXPECT_NE(sentence_below(small, "Memory").find("to spare"), std::string::npos);
  EXPECT_EQ(sentence_below(small, "Network"), "");
}

TEST(Pages, MemoryStaysBelowItsLimitAndCheckpointsAreAtTheTopOfTheirCurve) {
  Scenario scenario = load_scenario("llama3-70b-256xh100", kLibrary);
  scenario.run.tokens = 1e12;
  const pugi::xml_document page = parsed(report_page(scenario, predict_with_spans(scenario)));
  const auto curves = page.select_nodes("//polyline");
  ASSERT_EQ(curves.size(), 2U);
  // Returns the heights of a curve, counted from the top.
  const auto heights = [](const pugi::xml_node& curve) {
    std::istringstream points(curve.attribute("points").value());
    std::vector<double> all;
    for (std::string point; points >> point;)
      all.push_back(std::stod(point.substr(point.find(',') + 1)));
    return all;
  };
  const std::vector<double> memory = heights(curves[0].node());
  const pugi::xml_node limit = curves[0].node().parent().find_child_by_attribute("class", "limit");
  EXPECT_GT(std::ranges::min(memory), limit.attribute("y1").as_double());
  EXPECT_LT(std::ranges::min(memory), memory.front() - 10);
  EXPECT_EQ(memory.back(), memory.front());
  EXPECT_NEAR(page.select_node("//circle/@cy").attribute().as_double(),
              std::ranges::min(heights(curves[1].node())), 0.11);
}

TEST(Pages, APredictionPricesItsTokensAndItsMemoryAddsUp) {
  Scenario scenario = load_scenario("gpt-22b-8xa100-full", kLibrary);
  scenario.run.tokens = 2e9;
  const Prediction prediction = predict_with_spans(scenario);
  const pugi::xml_document page = parsed(report_page(scenario, prediction));
  const std::string run =
      plain_spaces(page.select_node("//span[.='Time for 2 B tokens']/../b").node());
  EXPECT_EQ(run, duration_text(prediction.report.run->time));
  const auto cells = page.select_nodes("//td[.='each GPU']/following-sibling::td[not(@class)]");
  ASSERT_EQ(cells.size(), kNumBufferCategories + 2);
  double sum = 0;
  for (std::size_t i = 0; i + 1 < cells.size(); ++i) sum += cells[i].node().text().as_double();
  EXPECT_NEAR(sum, cells[cells.size() - 1].node().text().as_double(), 0.04);
  const auto colour = [&](const std::string& name) {
    return std::string(page.select_node(("//rect[starts-with(title, '" + name + "')]").c_str())
                           .node()
                           .attribute("fill")
                           .value());
  };
  EXPECT_NE(colour("tensor-parallel"), "");
  EXPECT_NE(colour("gemm"), colour("tensor-parallel"));
}

TEST(Pages, SharesAreOfTheGpuAndOfTheWholeRun) {
  Scenario scenario = load_scenario("gpt-22b-8xa100-full", kLibrary);
  scenario.run.tokens = 2e7;
  scenario.run.setup = Seconds(7200);
  const Prediction prediction = predict_with_spans(scenario);
  const pugi::xml_document page = parsed(report_page(scenario, prediction));
  const std::string tooltip =
      page.select_node("//rect/title[starts-with(., 'weights')]").node().text().get();
  const StageMemory& stage = prediction.report.memory.front();
  EXPECT_NEAR(std::stod(tooltip.substr(tooltip.find(',') + 1)),
              100 * (stage.peak.at_peak[0] / stage.capacity), 0.06);
  double sum = 0;
  for (const auto& cell : page.select_nodes("//table[.//td='restarts']//tr[td[1]!='total']/td[2]"))
    sum += cell.node().text().as_double();
  EXPECT_NEAR(sum, 100, 0.5);
}

TEST(Pages, ATornadoEndsWhereTheTableSays) {
  const Scenario scenario = load_scenario("live-tiny-dp2", kLibrary);
  const Explanation explanation{
      .step_time = Seconds(2),
      .inputs = {{{.elasticity = -0.8, .sigma = 0.1, .fast = Seconds(1), .slow = Seconds(4)},
                  "matrix products"},
                 {{.elasticity = -0.1, .sigma = 0.1, .fast = Seconds(2), .slow = Seconds(2.5)},
                  "attention"}},
      .other = -0.1,
      .report = predict(scenario).report};
  const pugi::xml_document page = parsed(explain_page(
      document_of(explanation_answer(scenario, explanation), Detail::kPage), explanation));
  const auto bars = page.select_nodes("//svg/rect");
  ASSERT_EQ(bars.size(), 3U);  // the second rate has nothing to gain
  const auto width = [&](std::size_t bar) {
    return bars[bar].node().attribute("width").as_double();
  };
  EXPECT_NEAR(width(1) / width(0), 2, 0.01);
  EXPECT_NEAR(width(2) / width(0), 0.5, 0.01);
  EXPECT_EQ(page.select_nodes("//tbody/tr").size(), 3U);
}

TEST(Pages, TwoTracesAreLaidBesideEachOther) {
  const TraceComparison comparison{.ranks = 1,
                                   .ops = 3,
                                   .step_a = Seconds(4),
                                   .step_b = Seconds(2),
                                   .phases = {},
                                   .classes = {{"gemm", Seconds(3), Seconds(1)}},
                                   .exposed = {{"the CPU", Seconds(1), Seconds(1)}},
                                   .worst = {}};
  const Answer answer = traces_answer("a & b.json", "b.json", comparison);
  const pugi::xml_document page = parsed(answer.page(document_of(answer, Detail::kPage)));
  const auto bars = page.select_nodes("//svg/rect");
  ASSERT_EQ(bars.size(), 4U);  // kernels of both, waiting of both
  const auto width = [&](std::size_t bar) {
    return bars[bar].node().attribute("width").as_double();
  };
  EXPECT_NEAR(width(0) / width(1), 3, 0.01);
  EXPECT_NEAR(width(2) / width(3), 1, 0.01);
  EXPECT_STREQ(page.select_node("//td[.='gemm']/../td[4]").node().text().get(), "+200.0 %");
}

TEST(Pages, CloseTicksOfPricesKeepTheirDigits) { EXPECT_EQ(money_label(1'234'500), "1.2345 M"); }

TEST(Pages, NothingIsLoadedAndNothingRuns) {
  const Scenario scenario = load_scenario("live-tiny-dp2", kLibrary);
  const std::string text = report_page(scenario, predict_with_spans(scenario));
  const pugi::xml_document page = parsed(text);
  for (const char* path : {"//script", "//link", "//iframe", "//@src[not(starts-with(., 'data:'))]",
                           "//@href", "//@onclick"})
    EXPECT_TRUE(page.select_nodes(path).empty()) << path;
  // The only address is the XML namespace of the network's drawing.
  EXPECT_EQ(text.find("http:"), text.find("http://www.w3.org/2000/svg"));
  EXPECT_EQ(text.find("http:"), text.rfind("http:"));
  EXPECT_EQ(text.find("url("), std::string::npos);
}

TEST(Pages, NamesOfStrangersAreText) {
  for (const char* name :
       {"</title><script>alert(1)</script>", "\" onload=\"alert(1)", "<svg/onload=x>", "&lt;b&gt;",
        "]]>", "<!--", "' x='", "\x1b[31m", "\xe2\x80\xaetxt.exe"}) {
    Page page(name);
    page.heading(name);
    page.paragraph(name);
    page.cards({{name, name, name}});
    page.table({name, name}, {{name, name}}, 1, {0});
    page.bars({{name, {{name, 0.5, 1}}}}, name, 0.7);
    page.legend({{name, 1}});
    page.drawing(10, 10, name, "");
    const pugi::xml_document document = parsed(page.text());
    EXPECT_TRUE(
        document.select_nodes("//script | //@onload | //b[not(parent::div)] | //comment()").empty())
        << name;
  }
}

TEST(Pages, ASearchShowsEveryPlanThatItReports) {
  SearchOptions options;
  options.top = 3;
  const SearchResult result =
      search({load_open_scenario("gpt-22b-8xa100-selective", kLibrary)}, options);
  const pugi::xml_document page =
      parsed(search_page(result, document_of(search_answer(result), Detail::kPage)));
  std::size_t reported = result.own && result.own->found && result.own->found->report ? 1 : 0;
  for (const FoundPlan& found : result.plans) reported += found.report ? 1 : 0;
  EXPECT_EQ(page.select_nodes("(//tbody)[1]/tr").size(), reported);
  EXPECT_EQ(page.select_nodes("//circle").size(), reported);
  // The plans, however close, span much of the axis.
  std::vector<double> xs;
  for (const pugi::xpath_node& x : page.select_nodes("//circle/@cx"))
    xs.push_back(x.attribute().as_double());
  EXPECT_GT(std::ranges::max(xs) - std::ranges::min(xs), kDrawingWidth / 3);
  EXPECT_TRUE(page.select_node("//svg/text[starts-with(., 'step time (')]"));
  EXPECT_EQ(page.select_node("(//tbody)[1]/tr[1]/td[count(//th[.='TP']/preceding-sibling::*) + 1]")
                .node()
                .text()
                .as_int(),
            std::ranges::min(result.plans, {}, &FoundPlan::figure).plan.tp);
}

}  // namespace
}  // namespace stepcast
