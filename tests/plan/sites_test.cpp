// Tests the parsing of `sites` and `between_sites`, and that their errors suggest a fix.
#include "sim/plan/sites.h"

#include <gtest/gtest.h>

#include "sim/plan/gossip_graphs.h"
#include "sim/plan/plan.h"
#include "sim/plan/rank_grid.h"
#include "sim/plan/rules/site_rules.h"

namespace stepcast {
namespace {

struct Reading {
  Plan plan;
  std::string problems;
};

Reading read(const std::string& json) {
  const JsonDocument document = parse_json(json, "t.json");
  Problems problems;
  Reading reading{.plan = read_plan(document.root(), problems), .problems = {}};
  for (const Problem& problem : problems.all()) reading.problems += problem.text() + "\n";
  return reading;
}

TEST(Sites, ReadEveryField) {
  const auto [plan, problems] = read(R"({"dp": 8, "sites": 4, "between_sites": {
      "pattern": "all_reduce", "exchange": "weight_changes", "period": 500, "wire": "int8",
      "fragments": 1, "optimizer": {"name": "sgd", "learning_rate": 1, "momentum": 0}}})");
  EXPECT_EQ(problems, "");
  EXPECT_EQ(plan.sites, 4);
  EXPECT_EQ(plan.replicas_of_site(), 2);
  EXPECT_EQ(plan.between_sites.exchange, BetweenSites::Exchange::kWeightChanges);
  EXPECT_EQ(plan.between_sites.period, 500);
  EXPECT_EQ(plan.between_sites.wire, BetweenSites::Wire::kInt8);
  EXPECT_EQ(plan.between_sites.optimizer, BetweenSites::Optimizer::kSgd);
  EXPECT_EQ(plan.between_sites.momentum, 0);
  EXPECT_EQ(to_text(plan.between_sites), "all_reduce every 500 steps");
}

TEST(Sites, AreRefusedWithAWayOut) {
  const auto expect = [](const std::string& json, const std::string& part) {
    const std::string problems = read(json).problems;
    EXPECT_NE(problems.find(part), std::string::npos) << json << ": " << problems;
  };
  expect(R"({"dp": 8, "sites": 4})", "needs between_sites");
  expect(R"({"dp": 8, "between_sites": {"pattern": "gossip"}})", "requires sites");
  expect(R"({"dp": 8, "sites": 4, "between_sites": {"pattern": "gosip"}})", "gossip");
  expect(R"({"dp": 8, "sites": 4, "between_sites": {"pattern": "all_reduce", "graph": "ring"}})",
         "requires pattern \"gossip\"");
  expect(R"({"dp": 8, "sites": 4, "between_sites": {"pattern": "all_reduce", "delay": 1}})",
         "is not supported");
  expect(R"({"dp": 8, "sites": 4, "between_sites": {"pattern": "all_reduce", "fragments": 4}})",
         "fragments");
}

// The first site has the first half of the ranks, whatever the order within it.
TEST(Sites, LieOneBehindTheOther) {
  const RankGrid grid(Plan{.tp = 2, .pp = 2, .dp = 4, .sites = 2, .between_sites = {}});
  ASSERT_EQ(grid.size(), 16);
  for (std::int64_t rank = 0; rank < 16; ++rank) {
    EXPECT_EQ(grid.coordinates(rank)[Axis::kSite], rank / 8);
    EXPECT_EQ(grid.rank(grid.coordinates(rank)), rank);
  }
}

Reading of_16_sites(const std::string& rule) {
  Reading reading = read(R"({"dp": 16, "sites": 16, "between_sites": {)" + rule + "}}");
  for (const Problem& problem : check_sites(reading.plan)) reading.problems += problem.text();
  return reading;
}

TEST(Sites, TakeTheirDefaultsFromAMethod) {
  for (const SiteMethod& method : site_method_table())
    EXPECT_EQ(of_16_sites(R"("method": ")" + std::string(method.name) + '"').problems, "");
  const BetweenSites rule = of_16_sites(R"("method": "diloco", "period": 50)").plan.between_sites;
  EXPECT_EQ(rule.exchange, BetweenSites::Exchange::kWeightChanges);
  EXPECT_EQ(rule.period, 50);
}

TEST(Sites, GossipOnAGivenGraphAsOnTheNamedOne) {
  const auto speed = [](const std::string& graph) {
    const Reading reading = of_16_sites(R"("pattern": "gossip", "graph": )" + graph);
    EXPECT_EQ(reading.problems, "");
    return gossip_speed(gossip_graph_of(reading.plan.between_sites), 16);
  };
  EXPECT_NEAR(speed("[1, -1]").left, 0.949253, 1e-6);
  EXPECT_EQ(speed("[[1], [2], [4], [8]]").left, 0);
  EXPECT_EQ(speed("[[1], [2], [4], [8]]").exchanges_to_all, 4);
}

TEST(Sites, RefuseRulesThatCannotKeepThemTogether) {
  const std::pair<const char*, const char*> cases[] = {
      {R"("method": "sgp", "graph": [4, -6])", "2 disconnected groups"},
      {R"("method": "sgp", "graph": [1, 16])", "to itself; remove that offset"},
      {R"("method": "sgp", "graph": [])", "must list"},
      {R"("method": "sgp", "graph": [[1], 2])", "must list"},
      {R"("method": "gossip_grad", "delay": 1)", "is invalid when sites exchange gradients"},
      {R"("method": "streaming_diloco", "delay": 26)", "use 25 or less"},
      {R"("method": "diloco", "from_step": 9)", "with an outer optimizer"},
      {R"("method": "local_sgd", "exchange": "gradients")", "is ordinary data parallelism"},
  };
  for (const auto& [rule, words] : cases)
    EXPECT_NE(of_16_sites(rule).problems.find(words), std::string::npos) << rule;
}

}  // namespace
}  // namespace stepcast
