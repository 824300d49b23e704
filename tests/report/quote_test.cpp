// Compares a frozen scenario with its original, also after the referenced files have changed.
#include "sim/report/quote.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

Seconds step_of(const Scenario& scenario) {
  return predict_step_time(scenario, write_programs(scenario));
}

/// A library that has nothing.
struct EmptyLibrary {
  ScratchFolder folder;
  Library files{folder.root().string()};
};

// Freezing inlines every file that a shipped scenario references.
TEST(Quote, AFrozenScenarioNeedsNoOtherFile) {
  const EmptyLibrary empty;
  for (const char* name : {"gpt-22b-8xa100-selective", "llama2-13b-32xa100-32xh100",
                           "mpt-13b-64xh100-fsdp", "live-small-dp2"}) {
    const Scenario scenario = load_scenario(name, kShipped);
    const Seconds step = step_of(scenario);
    const std::string file = empty.folder.write("quote.json", quotation(name, kShipped, {}, step));
    const Scenario frozen = load_scenario(file, empty.files);
    EXPECT_EQ(frozen.name, scenario.name);
    EXPECT_EQ(step_of(frozen), step) << name;
    const std::string remark = quote_remark(file, empty.files, {}, step);
    EXPECT_NE(remark.find(": the same today."), std::string::npos) << remark;
    EXPECT_EQ(remark.find("Files"), std::string::npos) << remark;
  }
}

TEST(Quote, AllShippedScenariosCanBeWrittenOut) {
  const EmptyLibrary empty;
  int count = 0;
  for (const auto& entry : std::filesystem::directory_iterator(STEPCAST_SOURCE_DIR "/scenarios")) {
    if (entry.path().extension() != ".json") continue;
    const InlinedScenario written = write_out(entry.path().string(), kShipped);
    EXPECT_NO_THROW(parse_scenario(written.text, empty.files, "written.json")) << entry.path();
    ++count;
  }
  EXPECT_GT(count, 20);
}

TEST(Quote, SaysWhatChanged) {
  const EmptyLibrary copy;
  for (const char* folder : {"models", "topologies", "scenarios"})
    std::filesystem::copy(std::string(STEPCAST_SOURCE_DIR "/") + folder,
                          copy.folder.root() / folder, std::filesystem::copy_options::recursive);
  const char* name = "gpt-22b-8xa100-selective";
  const std::string text = quotation(name, copy.files, {}, Seconds(2));
  const std::string file = copy.folder.write("quote.json", text);
  EXPECT_NE(quote_remark(file, copy.files, {}, Seconds(2.1))
                .find("today +5 %: the inputs are the same, so the program changed"),
            std::string::npos);
  const std::vector<std::string> changes = {"plan.micro_batch_size=1"};
  EXPECT_NE(quote_remark(file, copy.files, changes, Seconds(2.1)).find("inputs have changed"),
            std::string::npos);
  copy.folder.write("topologies/dgx-a100-80g.json", "{}");
  EXPECT_NE(quote_remark(file, copy.files, {}, Seconds(2))
                .find("(not used here): topologies/dgx-a100-80g.json."),
            std::string::npos);
  EXPECT_EQ(quote_remark(name, kShipped, {}, Seconds(2)), "");
}

Scenario changed(const std::vector<std::string>& changes) {
  return load_changed_scenario("llama3-70b-256xh100", kShipped, changes);
}

TEST(ChangedScenario, KeepsWhatWasPublishedOnlyForTheSameRun) {
  const auto published = [](const std::string& change) {
    return load_changed_scenario("gpt3-175b-1024xa100", kShipped, {&change, 1}).published.source;
  };
  EXPECT_NE(published("stack.gemm_efficiency=0.5"), "");
  EXPECT_EQ(published("training.global_batch_size=2048"), "");
  EXPECT_EQ(published("topology=dgx-h100"), "");
}

TEST(ChangedScenario, HasTheFieldsThatWereSet) {
  const Scenario plain = load_scenario("llama3-70b-256xh100", kShipped);
  EXPECT_EQ(changed({"topology.node.nic_bandwidth=200 Gb/s"}).topology.node.nic_bandwidth,
            BytesPerSec(25e9));
  EXPECT_EQ(changed({"topology=dgx-h200"}).topology.name, "dgx-h200");
  EXPECT_EQ(changed({"run.tokens=1e12"}).run.tokens, 1e12);
  const Scenario slower = changed({"stack.gemm_efficiency=0.5"});
  EXPECT_EQ(slower.stack.gemm_efficiency, 0.5);
  EXPECT_EQ(slower.stack.attention_efficiency, plain.stack.attention_efficiency);
  EXPECT_GT(step_of(slower), step_of(plain));
}

std::string refusal(const std::string& change) {
  try {
    changed({change});
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

TEST(ChangedScenario, IsCheckedLikeAnyOther) {
  EXPECT_NE(refusal("plan.tq=4").find("plan.tq: unknown key"), std::string::npos)
      << refusal("plan.tq=4");
  EXPECT_NE(refusal("plan.tp=many").find("plan.tp"), std::string::npos);
  EXPECT_NE(refusal("plan.tp").find("must be a field and its value"), std::string::npos);
  EXPECT_NE(refusal("topology=dgx").find("unknown name"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
