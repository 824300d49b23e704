#include "sim/scenario/cluster.h"

#include <gtest/gtest.h>

#include "sim/predict/load/load_scenario.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

/// Returns a topology of one H200 node. `parts` has the JSON members for its device and profiles.
std::string topology_of(const std::string& parts, int gpus = 4) {
  return R"({"name": "mine", "num_nodes": 1, "node": {"gpus": )" + std::to_string(gpus) +
         R"(, "intra": "nvswitch", "intra_bandwidth": "100 GB/s", "nics": 0, "host_power": "300 W"},
      )" +
         parts + "}";
}

/// Returns a scenario that trains a tiny model on all GPUs of the topology.
std::string scenario_on(const std::string& topology, int gpus = 4) {
  return R"({"model": {"name": "tiny", "num_layers": 4, "hidden_size": 256, "num_heads": 4,
      "vocab_size": 1024, "position_embedding": "rotary"}, "stack": "megatron-lm",
      "topology": ")" +
         topology + R"(", "plan": {"dp": )" + std::to_string(gpus) +
         R"(}, "training": {"global_batch_size": 8, "seq_len": 128, "precision": "fp16"}})";
}

std::string refusal(const auto& load) {
  try {
    load();
  } catch (const Error& error) {
    return std::to_string(static_cast<int>(error.kind())) + " " + error.what();
  }
  return "";
}

TEST(Cluster, ATopologyAloneIsRefusedInTheWordsOfItsScenarios) {
  ScratchFolder folder;
  const std::string topology = folder.path("mine.json");
  const std::string scenario = folder.write("scenario.json", scenario_on("mine.json"));
  for (
      const auto& [parts, words] : std::vector<std::pair<std::string, std::string>>{
          {R"("device": "H200-SXM-141GB", "device_profile": "h200", "network_profile": "nccl-ib")",
           ""},
          {R"("device": "H200-SXM-141GB", "device_profile": "v100", "network_profile": "nccl-ib")",
           "3 " + topology + ":2:35: device_profile: profile \"v100\" is for "},
          {R"("device": "H200-SXM-141GB", "device_profile": "h1000", "network_profile": "nccl-ib")",
           "did you mean \"h100\"?"},
          {R"("device": "H200-SXM-141GB", "device_profile": "h200", "network_profile": "ethernet")",
           "network_profile = \"ethernet\": unknown name"},
          {R"("device": "CPU-core", "device_profile": "cpu-core", "network_profile": "nccl-ib")",
           "has no intra-node efficiency for generation \"cpu\""}}) {
    folder.write("mine.json", topology_of(parts));
    const std::string alone = refusal([&] { load_cluster(topology, kShipped); });
    EXPECT_EQ(alone, refusal([&] { load_scenario(scenario, kShipped); }));
    EXPECT_NE(alone.find(words), std::string::npos) << alone;
    EXPECT_EQ(alone.empty(), words.empty()) << alone;
  }
}

TEST(Cluster, OneGpuNeedsNoNetwork) {
  ScratchFolder folder;
  const std::string device = R"("device": "T4", "device_profile": "t4")";
  const std::string scenario = folder.write("scenario.json", scenario_on("mine.json", 1));
  folder.write("mine.json", topology_of(device, 1));
  EXPECT_EQ(load_scenario(scenario, kShipped).network_profile.grade, Grade::kMeasured);
  // A topology with several GPUs must name its network profile.
  folder.write("mine.json", topology_of(device + R"(, "network_profile": "nccl-ib")"));
  EXPECT_EQ(load_scenario(scenario, kShipped).network_profile.name, "nccl-ib");
  folder.write("mine.json", topology_of(device));
  EXPECT_NE(refusal([&] { load_scenario(scenario, kShipped); }).find("network_profile: missing"),
            std::string::npos);
}

}  // namespace
}  // namespace stepcast
