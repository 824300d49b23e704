// An exported step takes as long when it is replayed as when it is predicted; traces of others are
// read by the format's own field numbers, and their mistakes are named.
#include "sim/apps/interop/chakra/replay.h"

#include <gtest/gtest.h>

#include <random>

#include "sim/apps/interop/chakra/chakra_export.h"
#include "sim/apps/interop/chakra/chakra_file.h"
#include "sim/base/file_io.h"
#include "sim/stepcast.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

using enum ChakraNode::Type;
using Nodes = std::vector<ChakraNode>;

const Library kLibrary{.root = STEPCAST_SOURCE_DIR};

/// Returns the replayed step over the predicted one, under software whose CPU takes no time.
double there_and_back(const std::string& plan) {
  Scenario scenario =
      parse_scenario(R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "megatron-core",
      "training": {"global_batch_size": 8, "seq_len": 2048}, "plan": )" +
                         plan + "}",
                     kLibrary);
  scenario.model.num_layers = 4;
  scenario.stack = {};
  scenario.stack.captured = true;
  scenario.stack.per_step = scenario.stack.per_microbatch = Seconds(0);
  const ScratchFolder folder;
  export_chakra(scenario, folder.path("step"));
  const TracedJob traced = read_chakra(folder.path("step"));
  EXPECT_EQ(note_texts(traced.warnings), std::vector<std::string>{}) << plan;
  const Report replayed = predict(replayed_scenario(traced, "t", "dgx-h100", kLibrary)).report;
  return replayed.step_time / predict_step_time(scenario, build_programs(scenario));
}

TEST(Chakra, AnExportedStepIsReplayedAsItWasPredicted) {
  for (const char* plan :
       {R"({"dp": 1})", R"({"tp": 2, "dp": 8, "zero_stage": 3})",
        R"({"tp": 4, "pp": 2, "dp": 2, "sequence_parallel": true, "overlap_grad_reduce": true})",
        R"({"tp": 8, "pp": 2, "schedule": "interleaved", "virtual_stages": 2})",
        R"({"pp": 2, "schedule": "zb_v", "virtual_stages": 2})"})
    EXPECT_NEAR(there_and_back(plan), 1, 1e-4) << plan;
  // The steps of ring attention are exported as sends and receives, which synchronize pairs of
  // ranks.
  EXPECT_NEAR(there_and_back(R"({"cp": 4, "cp_exchange": "ring"})"), 1, 0.03);
}

TEST(Chakra, AnOptimizerThatPagesIsNotExported) {
  // 8 G parameters have 128 GB of state, so the moments travel to the host in every step.
  const Scenario scenario =
      parse_scenario(R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "transformers",
      "training": {"global_batch_size": 1, "seq_len": 512, "paged_optimizer": true},
      "plan": {"dp": 1}})",
                     kLibrary);
  const ScratchFolder folder;
  try {
    export_chakra(scenario, folder.path("step"));
    ADD_FAILURE() << "exported";
  } catch (const Error& error) {
    EXPECT_NE(std::string(error.what()).find("training.paged_optimizer"), std::string::npos);
  }
}

TEST(Chakra, ReadsTheBytesOfTheFormatAlsoBehindGzip) {
  // A head; then id 9, type 7, data_deps [3], 300 us, and comm_size as an int64_val of 128.
  const std::string bytes =
      "\x03\x0a\x01v"
      "\x1a\x08\x09\x18\x07\x2a\x01\x03\x38\xac\x02\x52\x0e\x0a\x09"
      "comm_size\x48\x80\x01";
  const ScratchFolder folder;
  write_text_file_atomically(folder.path("packed"), gzipped(bytes));
  for (const std::string& file : {folder.write("plain", bytes), folder.path("packed")}) {
    const ChakraNode node = read_chakra_file(file).at(0);
    EXPECT_EQ(node.id, 9u);
    EXPECT_EQ(node.type, kCollective);
    EXPECT_EQ(node.after, std::vector<std::uint64_t>{3});
    EXPECT_EQ(node.duration_ns, 300'000);
    EXPECT_EQ(node.comm_size, 128);
  }
  EXPECT_THROW(read_chakra_file(folder.write("cut", bytes.substr(0, 20))), Error);
  EXPECT_THROW(read_chakra_file(folder.path("plain"), 0), Error);
}

Seconds step_of_bytes(const std::string& first, const std::string& second) {
  const ScratchFolder folder;
  folder.write("t.0.et", first);
  folder.write("t.1.et", second);
  return predict(replayed_scenario(read_chakra(folder.path("t")), "t", "dgx-h100", kLibrary))
      .report.step_time;
}

const Nodes kSender = {
    {.id = 3, .type = kSend, .after = {2}, .comm_size = 4, .comm_dst = 1},
    {.id = 2, .type = kCompute, .after = {1}, .duration_ns = 900'000'000, .is_cpu_op = 1},
    {.id = 1, .type = kCompute, .duration_ns = 100'000'000}};
const Nodes kReceiver = {{.id = 1, .type = kReceive, .comm_size = 4},
                         {.id = 2, .type = kCompute, .after = {1}, .duration_ns = 200'000'000}};

TEST(Chakra, NodesOfTheCpuPassTheirDependenciesOn) {
  EXPECT_NEAR(step_of_bytes(chakra_bytes(kSender), chakra_bytes(kReceiver)).value(), 0.3, 1e-3);
}

TEST(Chakra, NamesWhatIsWrongWithATrace) {
  const Nodes other = {{.id = 1, .type = kCollective, .comm_size = 8},
                       {.id = 2, .type = kReceive, .after = {1}}};
  const std::pair<Nodes, const char*> cases[] = {
      {{{.id = 1, .type = kCompute, .after = {7}}}, "t.0.et: node 1 depends on node 7"},
      {{{.id = 1, .type = kCompute, .after = {1}}}, "form a cycle"},
      {{{.id = 1}, {.id = 1}}, "appears twice"},
      {{{.type = kCompute, .num_ops = 5}}, "no time"},
      {{{.type = kSend, .comm_dst = 2}}, "to rank 2"},
      {{{.type = kCollective, .comm_type = 3}}, "comm_type 3"},
      {{{.type = kCollective, .pg_name = "4"}}, "--groups"},
      {{{.type = kCollective, .comm_size = 16}}, "do not meet"},
      {{{.id = 1, .type = kSend, .comm_dst = 1},
        {.id = 2, .type = kCollective, .after = {1}, .comm_size = 8}},
       "deadlock: node 1 of rank 0 (send of 1 B to rank 1, tag 0) waits for node 2 of rank 1"},
      {{{.type = kSend, .comm_dst = ChakraNode::kAbsent}}, "has no comm_dst"},
      {{{.type = kCollective, .comm_size = ChakraNode::kAbsent}}, "has no comm_size"},
      {{{.type = kCollective, .comm_type = ChakraNode::kAbsent}}, "has no comm_type"},
      {{{.type = kCollective, .comm_size = 8}}, "waits for rank 0, which has no matching node"},
      {{}, "no GPU work"},
  };
  for (const auto& [nodes, words] : cases) {
    try {
      step_of_bytes(chakra_bytes(nodes), chakra_bytes(other));
      ADD_FAILURE() << words;
    } catch (const Error& error) {
      EXPECT_NE(std::string(error.what()).find(words), std::string::npos) << error.what();
    }
  }
}

TEST(Chakra, DamagedFilesAreReplayedOrRefused) {
  std::mt19937 random(1);
  int refused = 0;
  for (int i = 0; i < 1000; ++i) {
    std::string bytes = chakra_bytes(kSender);
    const std::size_t place = random() % bytes.size();
    bytes[place] = static_cast<char>(random());
    try {
      EXPECT_GE(step_of_bytes(bytes, chakra_bytes(kReceiver)), Seconds(0.2));
    } catch (const Error&) {
      ++refused;
    }
  }
  EXPECT_GT(refused, 100);
}

}  // namespace
}  // namespace stepcast
