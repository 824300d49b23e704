// Tests the validation of a plan's parameter-server options.
#include <gtest/gtest.h>

#include "sim/plan/plan.h"
#include "sim/plan/rules/server_rules.h"

namespace stepcast {
namespace {

struct Read {
  Plan plan;
  std::string problems;
};

Read read(const std::string& json) {
  const JsonDocument document = parse_json(json, "t.json");
  Problems problems;
  Read result{.plan = read_plan(document.root(), problems), .problems = {}};
  for (const Problem& problem : problems.all()) result.problems += problem.text() + "\n";
  return result;
}

// With asynchronous servers, each replica is a separate site unless the plan sets `sites`.
TEST(Servers, ThatNobodyWaitsForMakeSitesOfReplicas) {
  const Read alone = read(R"({"dp": 8, "servers": {"count": 2, "wait": false}})");
  EXPECT_EQ(alone.problems, "");
  EXPECT_EQ(alone.plan.sites, 8);
  EXPECT_EQ(read(R"({"dp": 8, "sites": 2, "servers": {"count": 2, "wait": false}})").plan.sites, 2);
  EXPECT_EQ(read(R"({"dp": 8, "servers": {"count": 2}})").plan.sites, 1);
}

TEST(Servers, AreRefusedWithAWayOut) {
  const auto expect = [](const std::string& servers, const std::string& part) {
    const std::string problems = read(R"({"dp": 8, "servers": )" + servers + "}").problems;
    EXPECT_NE(problems.find(part), std::string::npos) << servers << ": " << problems;
  };
  expect(R"({"count": 0})", "set on_workers");
  expect(R"({"count": 0, "on_workers": true, "nic_bandwidth": "10 Gb/s"})",
         "requires count above 0");
  expect(R"({"count": 2, "on_workers": true, "shares": "hashed"})", "use \"even\"");
}

TEST(Servers, HaveNoPortsInAGraph) {
  Topology graph;
  graph.fabric.kind = FabricKind::kGraph;
  const auto problems = check_servers(read(R"({"dp": 8, "servers": {"count": 2}})").plan, graph, 8);
  ASSERT_EQ(problems.size(), 1);
  EXPECT_TRUE(problems.front().unsupported);
}

}  // namespace
}  // namespace stepcast
