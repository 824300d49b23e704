// stepcast collective --live --write-profile: what a user calibrates the machine's own network
// with.
#include <gtest/gtest.h>

#include <regex>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "sim/stepcast.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

class LiveNetworkProfile : public ::testing::Test {
 protected:
  ProgramRun measure(int ranks) const {
    return run_program({STEPCAST_BINARY, "collective", "--live", "--ranks", std::to_string(ranks),
                        "--min", "1K", "--max", "64K", "--factor", "8", "--rounds", "2",
                        "--write-profile", file_});
  }
  NetworkProfile profile() const {
    Problems problems;
    NetworkProfile profile = read_network_profile(read_json_file(file_).root(), problems);
    EXPECT_TRUE(problems.empty());
    return profile;
  }

  const ScratchFolder folder_;
  const std::string file_ = folder_.path("machine.json");
};

TEST_F(LiveNetworkProfile, HasAPointForEveryOperationAndSize) {
  const ProgramRun run = measure(2);
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_NE(run.out.find("all_reduce"), std::string::npos) << run.out;
  const NetworkProfile found = profile();
  EXPECT_EQ(found.name, "machine");
  EXPECT_EQ(found.grade, Grade::kMeasured);
  EXPECT_EQ(found.points.all().size(), 7u * 3u);  // operations, 1, 8 and 64 KiB
  for (const MeasuredTransfer& point : found.points.all()) EXPECT_GT(point.time, Seconds(0));
  EXPECT_TRUE(found.points.time(std::nullopt, 2, Bytes{8192}));  // a message
  EXPECT_TRUE(found.points.time(CollectiveKind::kAllReduce, 2, Bytes{8192}));
}

TEST_F(LiveNetworkProfile, ARerunWithOtherRanksKeepsWhatWasThere) {
  ASSERT_EQ(measure(2).exit_code, 0);
  const auto two = *profile().points.time(CollectiveKind::kAllGather, 2, Bytes{65536});
  ASSERT_EQ(measure(3).exit_code, 0);
  const NetworkProfile found = profile();
  EXPECT_EQ(found.points.time(CollectiveKind::kAllGather, 2, Bytes{65536}), two);
  EXPECT_TRUE(found.points.time(CollectiveKind::kAllGather, 3, Bytes{65536}));
}

TEST_F(LiveNetworkProfile, ScenariosArePredictedWithIt) {
  ASSERT_EQ(measure(2).exit_code, 0);
  const std::string shipped = std::string(STEPCAST_SOURCE_DIR) + "/scenarios/live-tiny-dp2.json";
  std::string text = read_text_file(shipped, 1 << 20);
  text.insert(text.rfind('}'), ", \"network_profile\": \"./machine.json\"");
  const std::string scenario = folder_.write("scenario.json", text);
  // The measured times vary, so each one is replaced by a known time.
  const auto step_time_with = [&](const std::string& time) {
    folder_.write("machine.json", std::regex_replace(read_text_file(file_, 1 << 20),
                                                     std::regex(R"("time": "[^"]*")"),
                                                     R"("time": ")" + time + '"'));
    const ProgramRun run = run_program({STEPCAST_BINARY, "predict", scenario, "--json"});
    EXPECT_EQ(run.exit_code, 0) << run.err;
    return *parse_json(run.out, "").root().member("simulated")->member("step_time_s")->as_number();
  };
  // The kernels take milliseconds, so the step is nearly all communication.
  const double step = step_time_with("1 s");
  EXPECT_GT(step, 1);
  EXPECT_NEAR(step_time_with("2 s") / step, 2, 0.02);
}

TEST_F(LiveNetworkProfile, LeavesTheProfileOfAClusterAlone) {
  const std::string text =
      read_text_file(STEPCAST_SOURCE_DIR "/topologies/networks/nccl-ib.json", 1 << 20);
  folder_.write("machine.json", text);
  EXPECT_EQ(measure(2).exit_code, 3);
  EXPECT_EQ(read_text_file(file_, 1 << 20), text);
}

TEST_F(LiveNetworkProfile, NeedsASizeToMeasure) {
  const ProgramRun run = run_program({STEPCAST_BINARY, "collective", "--live", "--min", "1",
                                      "--max", "2", "--write-profile", file_});
  EXPECT_EQ(run.exit_code, 2);
}

TEST_F(LiveNetworkProfile, MistakesAreSaidBeforeAnythingIsWritten) {
  EXPECT_EQ(
      run_program({STEPCAST_BINARY, "collective", "dgx-h100", "--write-profile", file_}).exit_code,
      2);
  EXPECT_EQ(
      run_program({STEPCAST_BINARY, "collective", "--live", "--json", "--write-profile", file_})
          .exit_code,
      2);
  folder_.write("machine.json", "{\"name\": 7}");
  EXPECT_EQ(measure(2).exit_code, 3);
  EXPECT_EQ(read_text_file(file_, 1 << 20), "{\"name\": 7}");
}

}  // namespace
}  // namespace stepcast
