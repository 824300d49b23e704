// Replays traces as other tools write them: ASTRA-sim's generators and Chakra's PyTorch converter.
#include <gtest/gtest.h>

#include "sim/apps/interop/chakra/replay.h"
#include "sim/stepcast.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

using Trace = std::vector<ChakraNode>;
using Ids = std::vector<std::uint64_t>;

constexpr std::int64_t kChunk = 64 << 20, kMillisecond = 1'000'000;

ChakraNode kernel_node(std::uint64_t id, Ids after, std::int64_t milliseconds) {
  return {.id = id,
          .type = ChakraNode::Type::kCompute,
          .after = std::move(after),
          .duration_ns = milliseconds * kMillisecond};
}

ChakraNode send_node(std::uint64_t id, Ids after, std::int64_t to, std::int64_t tag = 0) {
  return {.id = id,
          .type = ChakraNode::Type::kSend,
          .after = std::move(after),
          .comm_size = kChunk,
          .comm_src = ChakraNode::kAbsent,
          .comm_dst = to,
          .comm_tag = tag,
          .comm_way = ChakraNode::kAbsent};
}

ChakraNode receive_node(std::uint64_t id, Ids after, std::int64_t from, std::int64_t tag = 0) {
  ChakraNode node = send_node(id, std::move(after), from, tag);
  node.type = ChakraNode::Type::kReceive;
  std::swap(node.comm_src, node.comm_dst);
  return node;
}

ChakraNode collective_node(std::uint64_t id, Ids after, std::int64_t comm_type = 0,
                           std::int64_t bytes = kChunk) {
  return {.id = id,
          .type = ChakraNode::Type::kCollective,
          .after = std::move(after),
          .comm_type = comm_type,
          .comm_size = bytes};
}

const Cluster& dgx() {
  static const Cluster kCluster = load_cluster("dgx-h100", {.root = STEPCAST_SOURCE_DIR});
  return kCluster;
}

/// Reads the traces of all ranks. The bytes `more` are appended to each file.
TracedJob read_traces(const std::vector<Trace>& ranks, const std::string& more = "") {
  const ScratchFolder folder;
  for (std::size_t rank = 0; rank < ranks.size(); ++rank)
    folder.write(chakra_file_name("t", rank), chakra_bytes(ranks[rank]) + more);
  return read_chakra(folder.path("t"), {}, {}, roofline_of(dgx().topology.device));
}

double seconds_of(const std::vector<Trace>& ranks, const std::string& more = "") {
  return predict(
             replayed_scenario(read_traces(ranks, more), "t", "dgx-h100", {STEPCAST_SOURCE_DIR}))
      .report.step_time.value();
}

double message_seconds() { return seconds_of({{send_node(0, {}, 1)}, {receive_node(0, {}, 0)}}); }

TEST(ForeignTraces, AGapOfSeveralRanksIsAnError) {
  const ScratchFolder folder;
  for (const char* const name : {"t.0.et", "t.8.et", "u.0.et"})
    folder.write(name, chakra_bytes({kernel_node(0, {}, 1)}));
  EXPECT_THROW(read_chakra(folder.path("t")), Error);
  EXPECT_EQ(read_chakra(folder.path("u")).job.ranks.size(), 1u);
}

TEST(ForeignTraces, ARingWhoseRanksAllSendFirstTakesOneMessagePerStep) {
  std::vector<Trace> ranks(8);
  for (int rank = 0; rank < 8; ++rank)
    for (std::uint64_t id = 0; id < 28; id += 2) {
      ranks[rank].push_back(send_node(id, id == 0 ? Ids{} : Ids{id - 1}, (rank + 1) % 8));
      ranks[rank].push_back(receive_node(id + 1, {id}, (rank + 7) % 8));
    }
  EXPECT_NEAR(seconds_of(ranks) / message_seconds(), 2 * (8 - 1), 1e-6);
  EXPECT_EQ(read_traces(ranks).job.programs.size(), 1u);
}

TEST(ForeignTraces, ADeadlockNamesItsNodes) {
  try {
    read_traces({{receive_node(5, {}, 1), send_node(6, {5}, 1)},
                 {receive_node(7, {}, 0), send_node(8, {7}, 0)}});
    FAIL();
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kInput);
    for (const char* words : {"deadlock: node 5 of rank 0", "waits for node 8 of rank 1",
                              "depends on node 7 of rank 1", "waits for node 6 of rank 0"})
      EXPECT_NE(std::string(error.what()).find(words), std::string::npos) << error.what();
  }
}

TEST(ForeignTraces, MessagesAreMatchedByTag) {
  // The kernel needs the second message; the first is received after it, and has arrived by then.
  EXPECT_NEAR(
      seconds_of({{send_node(0, {}, 1, 7), send_node(1, {0}, 1, 9)},
                  {receive_node(0, {}, 0, 9), kernel_node(1, {0}, 5), receive_node(2, {1}, 0, 7)}}),
      2 * message_seconds() + 5e-3, 1e-8);
}

TEST(ForeignTraces, AKernelThatWaitsForAnotherRankDoesNotBlockReadyOnes) {
  // The file of the first pipeline stage lists its backward pass before its forward pass.
  EXPECT_NEAR(seconds_of({{receive_node(0, {}, 1), kernel_node(1, {0}, 4), kernel_node(2, {}, 2),
                           send_node(3, {2}, 1)},
                          {receive_node(0, {}, 0), kernel_node(1, {0}, 3), send_node(2, {1}, 0)}}),
              9e-3 + 2 * message_seconds(), 1e-8);
}

TEST(ForeignTraces, StartTimesAndControlDependenciesOrderKernels) {
  Trace free = {collective_node(0, {}), kernel_node(1, {0}, 1), kernel_node(2, {}, 1)};
  EXPECT_NEAR(seconds_of({free, free}), 2e-3, 1e-8);
  const double serial = seconds_of({{free[0]}, {free[0]}}) + 2e-3;
  Trace timed = free, controlled = free;
  timed[1].start_us = 10;
  timed[2].start_us = 20;
  EXPECT_NEAR(seconds_of({timed, timed}), serial, 1e-8);
  controlled[2].ctrl_deps = {1};
  EXPECT_NEAR(seconds_of({controlled, controlled}), serial, 1e-8);
}

TEST(ForeignTraces, AnUnevenAllToAllTakesAsLongAsItsLargestInput) {
  const Trace large = {collective_node(0, {}, 6)};
  EXPECT_EQ(seconds_of({{collective_node(0, {}, 6, 1024)}, large}), seconds_of({large, large}));
}

TEST(ForeignTraces, KernelsWithoutADurationFollowTheRoofline) {
  const Device& gpu = dgx().topology.device;
  const Trace trace = {
      {.id = 0, .type = ChakraNode::Type::kCompute, .num_ops = 1'000'000'000'000, .tensor_size = 1},
      {.id = 1, .type = ChakraNode::Type::kCompute, .tensor_size = 1'000'000'000}};
  EXPECT_NEAR(seconds_of({trace}),
              1e12 / gpu.peak_bf16.value() + 1e9 / gpu.memory_bandwidth.value(), 1e-8);
  EXPECT_NE(read_traces({trace}).warnings.at(0).text.find("lower bound"), std::string::npos);
}

TEST(ForeignTraces, WarnsIfNoKernelDependsOnTheCollectives) {
  Trace trace = {collective_node(0, {}), kernel_node(1, {}, 1)};
  EXPECT_EQ(read_traces({trace, trace}).warnings.at(0).text.find("no kernel depends on the"), 0u);
  EXPECT_NE(read_traces({trace}).warnings.at(0).text.find("one rank"), std::string::npos);
  trace[1].after = {0};
  EXPECT_TRUE(read_traces({trace, trace}).warnings.empty());
  trace.pop_back();
  EXPECT_TRUE(read_traces({trace, trace}).warnings.empty()) << "a benchmark of one collective";
}

/// Returns the bytes of PyTorch's node that defines the group "3" of two `ranks`.
std::string group_init_node(const std::string& ranks) {
  const auto sized = [](const std::string& bytes) {
    return static_cast<char>(bytes.size()) + bytes;
  };
  const std::string groups =
      R"(['[{"pg_name": "3", "ranks": )" + ranks + R"(, "group_size": 2}]'])";
  // Id 99, the name, type 1, and inputs.values.
  return sized("\x08\x63\x12" + sized("## process_group:init ##") + "\x18\x01\x42" +
               sized("\x0a" + sized(groups)));
}

TEST(ForeignTraces, DisjointGroupsMayShareAName) {
  Trace pair = {collective_node(0, {})};
  pair[0].pg_name = "3";
  const ScratchFolder folder;
  for (std::size_t rank = 0; rank < 4; ++rank)
    folder.write(chakra_file_name("t", rank),
                 chakra_bytes(pair) + group_init_node(rank < 2 ? "[0, 1]" : "[2, 3]"));
  const Job job = read_chakra(folder.path("t"), {}, {}, roofline_of(dgx().topology.device)).job;
  ASSERT_EQ(job.groups.size(), 2U);
  EXPECT_EQ(job.groups[1].ranks, (std::vector<Rank>{2, 3}));
}

TEST(ForeignTraces, TakesProcessGroupsFromPyTorch) {
  const std::string init = group_init_node("[0, 1]");
  Trace pair = {collective_node(0, {})};
  const double alone = seconds_of({pair, pair});
  pair[0].pg_name = "3";
  const Trace other = {{.type = ChakraNode::Type::kCompute, .duration_ns = 1}};
  EXPECT_NEAR(seconds_of({pair, pair, other}, init), alone, 1e-9);
  EXPECT_NE(read_traces({other}, init).warnings.at(0).text.find("had 2 ranks"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
