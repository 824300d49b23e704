#include "sim/apps/choose/search/explain.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

Explanation explained(const char* name) {
  return explain(load_scenario(name, Library{STEPCAST_SOURCE_DIR}));
}

// Doubling all rates halves the step time, so the elasticities sum to -1 (Euler's theorem on
// homogeneous functions). The memory traffic of GEMMs and kernel startup times are not varied, so
// their share may be missing.
TEST(Explain, ElasticitiesAddUpToMinusOneButForFixedTimes) {
  const Explanation explanation = explained("gpt-22b-8xa100-selective");
  EXPECT_LE(explanation.other, 0.005) << "a rate counts twice";
  EXPECT_GE(explanation.other, -0.1) << "a rate is missing";
  for (const InputEffect& effect : explanation.inputs) {
    EXPECT_LE(effect.elasticity, 1e-6) << effect.name;
    EXPECT_LE(effect.fast, effect.slow) << effect.name;
  }
}

TEST(Explain, ALargeModelOnOneNodeIsBoundByItsProducts) {
  const Explanation explanation = explained("gpt-22b-8xa100-selective");
  const auto most = std::ranges::min_element(explanation.inputs, {}, &InputEffect::elasticity);
  EXPECT_EQ(most->name, "matrix products");
  EXPECT_TRUE(bound_by_text(explanation).starts_with("Bound by GEMMs"));
  const auto between =
      std::ranges::find(explanation.inputs, "bandwidth between nodes", &InputEffect::name);
  EXPECT_EQ(between->elasticity, 0);
}

/// Explains data parallelism over two nodes of a small model, with `changes` to the scenario.
Explanation explained_with(const std::string& cluster, const std::vector<std::string>& changes) {
  return explain(load_changed_scenario(
      R"({"model": "llama3-8b", "stack": "torchtitan", "plan": {"dp": 16, "zero_stage": 3},
          "training": {"global_batch_size": 16, "seq_len": 1024}, "topology": )" +
          cluster + "}",
      Library{STEPCAST_SOURCE_DIR}, changes));
}

std::vector<std::string> link_labels(const Explanation& explanation) {
  std::vector<std::string> labels;
  for (const ExplanationRow& row : explanation_rows(explanation))
    if (row.is_link) labels.push_back(row.label);
  std::ranges::sort(labels);
  return labels;
}

TEST(Explain, HasARowForEachKindOfLinkOfTheJob) {
  using Labels = std::vector<std::string>;
  EXPECT_EQ(link_labels(explained("gpt-22b-8xa100-selective")), Labels{"NVLink"});
  EXPECT_EQ(link_labels(explained_with(R"("l40s-4")", {})), (Labels{"NICs", "PCIe"}));
}

TEST(Explain, NamesTheLinkThatLimitsTheStep) {
  const auto bottleneck = [](const std::vector<std::string>& changes) {
    return bottleneck_of(explained_with(R"("dgx-h100")", changes)).name;
  };
  EXPECT_EQ(bottleneck({"topology.node.nic_bandwidth=10 Gb/s"}), "NICs");
  EXPECT_EQ(bottleneck({"topology.fabric.nodes_per_leaf=1", "topology.fabric.oversubscription=40"}),
            "leaf uplinks");
  EXPECT_EQ(bottleneck({"topology.node.intra_bandwidth=5 GB/s"}), "NVLink");
  EXPECT_EQ(bottleneck({"plan.offload=weights", "topology.node.host_link=1 GB/s"}),
            "host link bandwidth");
}

TEST(Explain, AttributesASlowWanToItsBandwidth) {
  const Explanation explanation = explained_with(
      R"("two-data-centers-h100")",
      {R"(topology.data_centers=[
           {"name": "a", "num_nodes": 1, "fabric": {"kind": "single_switch"}},
           {"name": "b", "num_nodes": 1, "fabric": {"kind": "single_switch"}}])",
       R"(topology.wan=[{"a": "a", "b": "b", "bandwidth": "20 Gb/s", "latency": "1 ms"}])",
       "topology.num_nodes=2"});
  EXPECT_TRUE(bound_by_text(explanation).starts_with("Bound by WAN bandwidth"));
  EXPECT_NEAR(explanation.other, 0, 0.05);
}

}  // namespace
}  // namespace stepcast
