#include "sim/predict/described/input_warnings.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {
namespace fs = std::filesystem;

const Library kShipped{STEPCAST_SOURCE_DIR};

std::string text_of(const std::vector<Problem>& doubts) {
  std::string text;
  for (const Problem& doubt : doubts) text += doubt.text() + "\n";
  return text;
}

bool says(const std::vector<Problem>& doubts, const std::string& part) {
  return text_of(doubts).find(part) != std::string::npos;
}

TEST(NicSlots, LimitNicsWithAWarning) {
  const auto slot = [](const std::string& like, const std::string& node) {
    const std::string text =
        R"({"model": "llama3-8b", "num_gpus": 8, "plan": {}, "stack": "megatron-core", )"
        R"("training": {"global_batch_size": 8, "seq_len": 128}, "topology": {"like": ")" +
        like + R"(", "node": {)" + node + "}}}";
    const Topology topology = parse_scenario(text, kShipped).topology;
    return std::pair(topology.node.slot_bandwidth.value(),
                     says(input_warnings(topology), "the slot limits it"));
  };
  const std::string fast = R"("nic_bandwidth": "800 Gb/s")";
  EXPECT_EQ(slot("dgx-h200", fast), std::pair(64e9, true));
  EXPECT_EQ(slot("dgx-h200", R"("nics": 16)"), std::pair(64e9, true));
  // Three NICs of 50 GB/s share the PCIe links of two GPUs, 2 x 64 GB/s.
  EXPECT_EQ(slot("dgx-h200", R"("nics": 12)"), std::pair(128e9, true));
  EXPECT_EQ(slot("dgx-h200", fast + R"(, "slot_bandwidth": "128 GB/s")"), std::pair(128e9, false));
  // One NIC may stand for the cards of all GPUs that it serves, or for several on a Grace CPU.
  EXPECT_EQ(slot("dgx-h200", R"("nics": 1, "nic_bandwidth": "3200 Gb/s")"), std::pair(0.0, false));
  EXPECT_EQ(slot("dgx-h200", R"("nics": 1, "nic_bandwidth": "6400 Gb/s")"), std::pair(512e9, true));
  EXPECT_EQ(slot("gh200-96g-4x200", fast), std::pair(0.0, false));
  EXPECT_EQ(slot("dgx-b300", fast), std::pair(0.0, false));
  EXPECT_EQ(slot("gb200-nvl72", fast), std::pair(0.0, false));
}

TEST(InputWarnings, NicsInBytesInsteadOfBits) {
  Topology topology = load_topology("dgx-b200", kShipped);
  EXPECT_EQ(text_of(input_warnings(topology)), "");
  topology.node.nic_bandwidth = BytesPerSec(200e9);
  EXPECT_TRUE(
      says(input_warnings(topology), "node.nic_bandwidth = 200 GB/s is more than the PCIe slot"))
      << text_of(input_warnings(topology));
}

TEST(InputWarnings, NvlinkCountedBothWays) {
  Topology topology = load_topology("dgx-a100-80g", kShipped);
  topology.node.intra_bandwidth = BytesPerSec(600e9);
  EXPECT_TRUE(says(input_warnings(topology), "node.intra_bandwidth lets a GPU send 600 GB/s"));
  Topology mesh = load_topology("dgx1-v100-32g", kShipped);
  mesh.node.intra_bandwidth = BytesPerSec(50e9);  // six links of 25 GB/s each way
  EXPECT_TRUE(says(input_warnings(mesh), "lets a GPU send 300 GB/s, but the NVLinks"))
      << text_of(input_warnings(mesh));
}

TEST(InputWarnings, NvlinksInBitsOrOneByOne) {
  Topology topology = load_topology("dgx-h100", kShipped);
  topology.node.intra_bandwidth = BytesPerSec(450e9 / 8);
  EXPECT_TRUE(says(input_warnings(topology), "lets a GPU send 56.2 GB/s"))
      << text_of(input_warnings(topology));
}

TEST(InputWarnings, PeaksWithSparsity) {
  for (const auto& [name, file] : shipped_files(kShipped, &Library::device_file))
    EXPECT_EQ(text_of(input_warnings(load_device(file, kShipped))), "") << name;
  Topology topology = load_topology("dgx-h100", kShipped);
  topology.device.peak_bf16 = FlopsPerSec(1979e12);
  topology.device.peak_fp8 = FlopsPerSec(3958e12);
  EXPECT_TRUE(
      says(input_warnings(topology.device), "peak_bf16 = 1.98 PFLOP/s is more than 132 SMs"))
      << text_of(input_warnings(topology.device));
  EXPECT_TRUE(says(input_warnings(topology), "device.peak_fp8 = 3.96 PFLOP/s"));
}

TEST(InputWarnings, AModelWhoseSizeIsNotThatOfItsName) {
  Model model = load_model("llama3-8b", kShipped);
  EXPECT_TRUE(input_warnings(model).empty());
  model.gated_mlp = false;
  model.activation = Activation::kGelu;
  model.tied_embeddings = true;
  EXPECT_TRUE(says(input_warnings(model),
                   "\"Llama 3 8B\" suggests a different size than the model's 5.626 B"))
      << text_of(input_warnings(model));
  model.name = "8x7B of somebody's";
  EXPECT_TRUE(input_warnings(model).empty());
  model.name = "release 3b2";
  EXPECT_TRUE(input_warnings(model).empty());
}

TEST(InputWarnings, TensorGroupsThatStraddleNodesThatTheyWouldFitInto) {
  Scenario scenario;
  scenario.model = load_model("tiny-gpt", kShipped);
  scenario.topology = load_topology("dgx-h100", kShipped);
  scenario.plan.tp = 8;
  scenario.plan.dp = 4;
  EXPECT_TRUE(input_warnings(scenario).empty());
  const NodeGroup whole = scenario.topology.all_groups().front();
  NodeGroup smaller = whole;
  smaller.num_nodes = 1;
  smaller.node.gpus = smaller.node.nics = 6;
  scenario.topology.node_groups = {smaller, whole};
  // Ranks 0 to 5 are on the first node: every group of eight lies on two.
  EXPECT_TRUE(
      says(input_warnings(scenario), "plan.tp = 8: 4 of 4 tensor-parallel groups straddle nodes"))
      << text_of(input_warnings(scenario));
  EXPECT_TRUE(says(input_warnings(scenario),
                   "topology.node_groups[1].node has 8 GPUs per node and begins at "
                   "GPU 6"));
  scenario.topology.node_groups = {whole, smaller};
  EXPECT_TRUE(input_warnings(scenario).empty());
  scenario.plan.tp = 16;  // fits into no node
  EXPECT_TRUE(input_warnings(scenario).empty());
}

TEST(InputWarnings, NoneOfWhatIsShipped) {
  for (const auto& entry : fs::directory_iterator(fs::path(kShipped.root) / "models"))
    if (entry.path().extension() == ".json") {
      EXPECT_EQ(text_of(input_warnings(load_model(entry.path(), kShipped))), "") << entry.path();
    }
  for (const auto& entry : fs::directory_iterator(fs::path(kShipped.root) / "topologies"))
    if (entry.path().extension() == ".json") {
      EXPECT_EQ(text_of(input_warnings(load_topology(entry.path(), kShipped))), "") << entry.path();
    }
  for (const auto& entry : fs::directory_iterator(fs::path(kShipped.root) / "scenarios"))
    if (entry.path().extension() == ".json") {
      EXPECT_EQ(text_of(input_warnings(load_scenario(entry.path(), kShipped))), "") << entry.path();
    }
}

}  // namespace
}  // namespace stepcast
