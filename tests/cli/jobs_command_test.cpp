// stepcast jobs: several scenarios on one cluster.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const std::string kExample =
    std::string(STEPCAST_SOURCE_DIR) + "/scenarios/shared/two-gpt-22b-thin-spine.json";

ProgramRun stepcast_run(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), STEPCAST_BINARY);
  return run_program(arguments);
}

std::vector<JsonValue> jobs_of(const ProgramRun& ran) {
  EXPECT_EQ(ran.exit_code, 0) << ran.err;
  return parse_json(ran.out, "stdout").root().member("jobs")->elements();
}

double number(const JsonValue& object, const char* key) { return *object.member(key)->as_number(); }

TEST(JobsCommand, TheShippedExampleSlowsBothJobsDown) {
  const auto jobs = jobs_of(stepcast_run({"jobs", kExample, "--json"}));
  ASSERT_EQ(jobs.size(), 2u);
  for (const JsonValue& job : jobs) {
    EXPECT_GT(number(job, "slowdown"), 1.01);
    EXPECT_NEAR(number(job, "expected_step_time_s") / number(job, "expected_step_time_alone_s"),
                number(job, "slowdown"), 1e-9);
  }
  EXPECT_EQ(stepcast_run({"check", kExample}).exit_code, 0);
}

TEST(JobsCommand, TheLinkThatJobsShareIsNamedWithBoth) {
  const ProgramRun ran = stepcast_run({"jobs", kExample, "--json"});
  const JsonDocument document = parse_json(ran.out, "stdout");
  const std::vector<JsonValue> links = document.root().member("hot_links")->elements();
  const auto shared = std::ranges::find_if(
      links, [](const JsonValue& link) { return link.member("loads")->elements().size() == 2; });
  ASSERT_NE(shared, links.end()) << ran.out;
  EXPECT_EQ(shared->member("place")->as_string(), "leaf");
  double sum = 0;
  for (const JsonValue& load : shared->member("loads")->elements()) sum += number(load, "share");
  EXPECT_NEAR(sum, 1, 1e-9);
  EXPECT_GT(number(*shared, "busy"), 0);
  EXPECT_LE(number(*shared, "busy"), 1);
}

TEST(JobsCommand, TakesAShippedNameAndTellsThemApart) {
  EXPECT_EQ(stepcast_run({"jobs", "two-gpt-22b-thin-spine", "--json"}).out,
            stepcast_run({"jobs", kExample, "--json"}).out);
  const ProgramRun missed = stepcast_run({"jobs", "two-gpt-22b-thin-spin"});
  EXPECT_EQ(missed.exit_code, 3);
  EXPECT_NE(missed.err.find("did you mean \"two-gpt-22b-thin-spine\"?"), std::string::npos)
      << missed.err;
  EXPECT_NE(stepcast_run({"list", "shared_clusters"}).out.find("two-gpt-22b-thin-spine"),
            std::string::npos);
}

TEST(JobsCommand, FoldingAndRepetitionChangeNothing) {
  const ProgramRun folded = stepcast_run({"jobs", kExample, "--json"});
  EXPECT_EQ(folded.out, stepcast_run({"jobs", kExample, "--json"}).out);
  const auto a = jobs_of(folded),
             b = jobs_of(stepcast_run({"jobs", kExample, "--json", "--no-fold"}));
  for (std::size_t i = 0; i < a.size(); ++i)
    EXPECT_NEAR(number(a[i], "expected_step_time_s") / number(b[i], "expected_step_time_s"), 1,
                1e-9);
}

TEST(JobsCommand, OneJobAloneIsWhatPredictSays) {
  const ScratchFolder folder;
  const std::string file = folder.write("one.json", R"({"topology": "dgx-a100-80g", "jobs": [
      {"name": "only", "first_gpu": 8, "scenario": "gpt-22b-8xa100-selective"}]})");
  const auto jobs = jobs_of(stepcast_run({"jobs", file, "--json"}));
  const ProgramRun predicted = stepcast_run(
      {"predict", std::string(STEPCAST_SOURCE_DIR) + "/scenarios/gpt-22b-8xa100-selective.json",
       "--json"});
  const double step = number(parse_json(predicted.out, "stdout").root(), "expected_step_time_s");
  EXPECT_EQ(number(jobs.at(0), "expected_step_time_alone_s"), step);
  EXPECT_EQ(number(jobs.at(0), "slowdown"), 1);
  EXPECT_NE(stepcast_run({"jobs", file}).out.find("one: 1 job on dgx-a100-80g"), std::string::npos);
}

/// Returns a scenario of `layers` layers on four GPUs, with the further members `more`.
std::string small_job(int layers, const std::string& more) {
  return R"({"stack": "torchtitan", "plan": {"dp": 4}, "model": {"like": "llama3-8b", "name": "m)" +
         std::to_string(layers) + R"(", "num_layers": )" + std::to_string(layers) +
         R"(}, "training": {"global_batch_size": 4, "seq_len": 1024}, )" + more + "}";
}

TEST(JobsCommand, ScenariosKeepTheirGpusPerNodeAndTheirWarnings) {
  const ScratchFolder folder;
  const std::string spread = folder.write(
      "a.json", small_job(2, R"("topology": "dgx-h100", "placement": {"gpus_per_node": 2})"));
  // "h100" is another name of the same cluster.
  const std::string imported = folder.write(
      "b.json", small_job(2, R"("topology": "h100", "left_out": [{"what": "a custom loss"}])"));
  const ProgramRun ran = stepcast_run({"jobs", spread, imported, "--json"});
  const auto jobs = jobs_of(ran);
  const ProgramRun alone = stepcast_run({"predict", spread, "--json"});
  EXPECT_NEAR(number(*jobs.at(0).member("simulated"), "step_time_alone_s"),
              number(*parse_json(alone.out, "stdout").root().member("simulated"), "step_time_s"),
              1e-9);
  // Four ranks at two per node take two nodes of eight GPUs.
  EXPECT_EQ(number(jobs.at(1), "first_gpu"), 16);
  EXPECT_NE(ran.out.find("the import left out a custom loss"), std::string::npos) << ran.out;
}

TEST(JobsCommand, MeasuredRunsJoinTheStoredOnes) {
  const ScratchFolder folder;
  const std::string job = folder.write("a.json", small_job(2, R"("topology": "dgx-h100")"));
  const std::string saved = folder.path("saved.json");
  ASSERT_EQ(stepcast_run({"predict", job, "--measured", "0.1s", "-o", saved}).exit_code, 0);
  const std::string other = folder.write(
      "b.json", small_job(6, R"("topology": "dgx-h100", "measured": {"step_time": "0.12 s"})"));
  const auto jobs = jobs_of(stepcast_run({"jobs", saved, job, "--measured", other, "--json"}));
  const ProgramRun alone = stepcast_run({"predict", saved, "--measured", other, "--json"});
  EXPECT_NEAR(number(jobs.at(0), "expected_step_time_alone_s"),
              number(parse_json(alone.out, "stdout").root(), "expected_step_time_s"), 1e-6);
}

TEST(JobsCommand, WritesATableAndATrace) {
  const ScratchFolder folder;
  const ProgramRun ran = stepcast_run({"jobs", kExample, "--trace", folder.path("t.json")});
  EXPECT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_NE(ran.out.find("slowdown"), std::string::npos) << ran.out;
  const std::string trace = read_text_file(folder.path("t.json"), 1 << 30);
  EXPECT_NE(trace.find("left, "), std::string::npos) << "programs carry their job's name";
}

}  // namespace
}  // namespace stepcast
