// Compares stragglers and jitter with closed forms. Eight tensor-parallel ranks synchronize in
// every layer, so all wait for the slowest.
#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "sim/apps/choose/stragglers/report.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

Scenario tensor_parallel() {
  return load_changed_scenario("gpt-22b-8xa100-selective", {.root = STEPCAST_SOURCE_DIR}, {});
}

Scenario two_nodes() {
  const std::vector<std::string> changes = {"num_gpus=16", "plan={\"dp\": 16, \"zero_stage\": 1}",
                                            "training.global_batch_size=16",
                                            "training.seq_len=2048"};
  return load_changed_scenario("llama3-8b-128xh100-hsdp", {.root = STEPCAST_SOURCE_DIR}, changes);
}

Prediction with(const Scenario& scenario, const std::vector<SlowPart>& parts) {
  const SlowCluster slow = with_slow_parts(scenario, {}, parts);
  return predict(slow.scenario, slow.options);
}

// Kernels of the slow rank take f times as long, and nothing else does.
TEST(SlowParts, OneGpuOfASynchronousJobSetsTheStep) {
  const Scenario scenario = tensor_parallel();
  const Prediction even = predict(scenario);
  const double kernels = even.simulation.ranks.front().time.compute.value();
  const double step = even.report.step_time.value();
  for (const double factor : {1.0, 1.3, 2.0}) {
    const double slow =
        with(scenario, {read_slow_part("gpu 5 = " + number_text(factor))}).report.step_time.value();
    EXPECT_NEAR(slow, step + (factor - 1) * kernels, 0.005 * step) << factor;
  }
}

TEST(SlowParts, ANodeIsAllOfItsGpus) {
  const Scenario scenario = two_nodes();
  std::vector<SlowPart> gpus;
  for (int i = 8; i < 16; ++i) gpus.push_back({SlowPart::What::kGpu, i, 1.5});
  const Seconds node = with(scenario, {read_slow_part("node1=1.5")}).report.step_time;
  EXPECT_EQ(node, with(scenario, gpus).report.step_time);
  EXPECT_GT(node, predict(scenario).report.step_time);
}

// Transfers between the nodes slow down by at most the slowdown factor of the NICs.
TEST(SlowParts, NicsOfOneNodeHoldUpAllThatCrossIt) {
  const Scenario scenario = two_nodes();
  const double even = with(scenario, {read_slow_part("nic 0 = 1")}).report.step_time.value();
  EXPECT_NEAR(even, predict(scenario).report.step_time.value(), 0.01 * even);
  const double slow = with(scenario, {read_slow_part("nic 0 = 8")}).report.step_time.value();
  EXPECT_GT(slow, 1.02 * even);
  EXPECT_LT(slow, 8 * even);
  EXPECT_NEAR(with(scenario, {read_slow_part("nic 1 = 8")}).report.step_time.value(), slow,
              0.01 * slow);
}

// One of two nodes computes 1.5 times as long, so half of the ranks wait for that difference.
TEST(SlowParts, TheWaitForThemIsListedApartFromCommunication) {
  const Scenario scenario = two_nodes();
  const Unevenness asked{.slow = {read_slow_part("node 1 = 1.5")}, .jitter = {}};
  const Prediction even = predict(scenario);
  Prediction slow = with(scenario, asked.slow);
  const UnevenSteps steps =
      uneven_steps(scenario, with_slow_parts(scenario, {}, asked.slow), slow.report, asked);
  const auto time_of = [](const std::vector<Share>& shares, const char* name) {
    const auto share = std::ranges::find(shares, name, &Share::name);
    return share == shares.end() ? Seconds(0) : share->time;
  };
  EXPECT_EQ(time_of(steps.idle, "waiting for the straggler"), steps.straggler_wait);
  EXPECT_EQ(time_of(steps.idle, "data-parallel communication"),
            time_of(even.report.idle, "data-parallel communication"));
  const double kernels = even.simulation.ranks.front().time.compute.value();
  EXPECT_NEAR(steps.straggler_wait.value(), 0.25 * kernels, 0.08 * kernels);
  const auto total = [](const std::vector<Share>& shares) {
    double sum = 0;
    for (const Share& share : shares) sum += share.time.value();
    return sum;
  };
  EXPECT_NEAR(total(steps.idle), total(slow.report.idle), 1e-9);
}

TEST(SlowParts, AreReadStrictly) {
  EXPECT_EQ(to_text(read_slow_part("gpu5=1.25")), "gpu 5 = 1.25");
  for (const char* text : {"", "gpu", "gpu 5", "gpu = 2", "gpu 5 = 0.5", "gpu -1 = 2", "disk 1 = 2",
                           "gpu 5 = 2x", "gpu 1 2 = 2", "nic 1 = 1e9"})
    EXPECT_THROW(read_slow_part(text), Error) << text;
  EXPECT_THROW(with(tensor_parallel(), {read_slow_part("gpu 8 = 2")}), Error);
  EXPECT_THROW(with(tensor_parallel(), {read_slow_part("node 1 = 2")}), Error);
}

double mean(const std::vector<Seconds>& steps) {
  const Seconds sum = std::accumulate(steps.begin(), steps.end(), Seconds(0));
  return sum.value() / static_cast<double>(steps.size());
}

// The largest of eight normal numbers is 1.4236 deviations above their mean, with a deviation of
// 0.61 of its own [Tippett 1925]: of 200 draws the mean is known to 0.04.
TEST(Jitter, OfKernelsCostsTheExpectedMaximumOfTheRanks) {
  const Scenario scenario = tensor_parallel();
  const Prediction even = predict(scenario);
  const double kernels = even.simulation.ranks.front().time.compute.value();
  Jitter jitter = read_jitter("kernels=2%");
  jitter.draws = 200;
  const std::vector<Seconds> steps = jittered_steps(scenario, even.job, jitter);
  const double longer = mean(steps) - even.report.step_time.value();
  EXPECT_NEAR(longer / (0.02 * kernels), 1.4236, 0.15);
  EXPECT_LT(percentile(steps, 0.5), percentile(steps, 0.9));
  EXPECT_LE(percentile(steps, 0.9), percentile(steps, 0.99));
}

// The maximum of eight delays that are uniform in [0, 2 m] has the mean 2 m * 8 / 9, and a standard
// deviation of about 2 m / 10.
TEST(Jitter, OfHostsCostsTheLatestOne) {
  const Scenario scenario = tensor_parallel();
  const Prediction even = predict(scenario);
  Jitter jitter = read_jitter("hosts = 100 ms");
  const std::vector<Seconds> steps = jittered_steps(scenario, even.job, jitter);
  EXPECT_NEAR(mean(steps) - even.report.step_time.value(), 0.2 * 8 / 9, 0.01);
}

TEST(Jitter, RepeatsToTheLastBitAndFollowsItsSeed) {
  const Scenario scenario = two_nodes();
  const Job job = write_programs(scenario);
  Jitter jitter = read_jitter("kernels=1%,links=10%,hosts=1ms");
  jitter.draws = 3;
  const std::vector<Seconds> steps = jittered_steps(scenario, job, jitter);
  EXPECT_EQ(steps, jittered_steps(scenario, job, jitter));
  jitter.seed = 2;
  EXPECT_NE(steps, jittered_steps(scenario, job, jitter));
}

// Every rank of a tensor-parallel group waits for the slowest one after each GEMM pair. Giving all
// of them its speed lengthens only the kernels next to a pipeline message.
TEST(Jitter, FoldedTensorGroupsAreAsSlowAsSeparateRanks) {
  const std::vector<std::string> changes = {"num_gpus=32", "plan.pp=2", "plan.dp=2",
                                            "plan.micro_batch_size=1",
                                            "training.global_batch_size=8"};
  const Scenario scenario =
      load_changed_scenario("gpt-22b-8xa100-selective", {.root = STEPCAST_SOURCE_DIR}, changes);
  const Job job = write_programs(scenario);
  Jitter jitter = read_jitter("kernels=3%,links=5%,hosts=2ms");
  jitter.draws = 5;
  const std::vector<Seconds> folded = jittered_steps(scenario, job, jitter);
  jitter.every_rank = true;
  const std::vector<Seconds> separate = jittered_steps(scenario, job, jitter);
  EXPECT_NE(folded, separate);
  for (std::size_t i = 0; i < folded.size(); ++i) EXPECT_NEAR(folded[i] / separate[i], 1, 2e-4);
}

TEST(Jitter, HasTheFidelityOfThePrediction) {
  const std::vector<std::string> changes = {"num_gpus=16", R"(plan={"dp": 16, "zero_stage": 3})",
                                            "model.num_layers=1", "training.global_batch_size=16",
                                            "topology.node.nic_bandwidth=10 Gb/s"};
  SlowCluster cluster{
      load_changed_scenario("llama3-8b-128xh100-hsdp", {STEPCAST_SOURCE_DIR}, changes), {}};
  cluster.options.fidelity = Fidelity::kMessage;
  Report report = predict(cluster.scenario, cluster.options).report;
  const UnevenSteps steps =
      uneven_steps(cluster.scenario, cluster, report, {{}, Jitter{.draws = 1}});
  EXPECT_NEAR(steps.drawn.front() / report.step_time, 1, 1e-9);
}

TEST(Jitter, TheMedianSampleHasTheMedianHashSeedOfMessages) {
  const std::vector<std::string> changes = {
      "num_gpus=16",
      R"(plan={"dp": 16, "zero_stage": 1})",
      "model.num_layers=1",
      "model.vocab_size=8192",
      "training.global_batch_size=16",
      "training.seq_len=1024",
      R"(topology.fabric={"kind": "fat_tree", "nodes_per_leaf": 1, "oversubscription": 2,
                          "routing": "hashed"})"};
  SlowCluster cluster{
      load_changed_scenario("llama3-8b-128xh100-hsdp", {STEPCAST_SOURCE_DIR}, changes), {}};
  cluster.options.fidelity = Fidelity::kMessage;
  Report report = predict(cluster.scenario, cluster.options).report;
  // Without delays, the samples differ only in their seeds, whose median is the prediction.
  const UnevenSteps steps =
      uneven_steps(cluster.scenario, cluster, report, {{}, Jitter{.draws = 3}});
  EXPECT_NEAR(steps.drawn[1] / report.step_time, 1, 1e-9);
  EXPECT_LT(steps.drawn.front(), steps.drawn.back());
}

TEST(Jitter, IsReadStrictly) {
  for (const char* text : {"", "kernels", "kernels=x", "kernels=90%", "links=-1%", "hosts=2",
                           "gpus=1%", "kernels=1%,"})
    EXPECT_THROW(read_jitter(text), Error) << text;
}

TEST(Percentile, IsOneOfTheValues) {
  std::vector<Seconds> steps;
  for (int i = 1; i <= 10; ++i) steps.emplace_back(i);
  EXPECT_EQ(percentile(steps, 0.5), Seconds(5));
  EXPECT_EQ(percentile(steps, 0.9), Seconds(9));
  EXPECT_EQ(percentile(steps, 0.99), Seconds(10));
  EXPECT_EQ(percentile(steps, 0), Seconds(1));
}

}  // namespace
}  // namespace stepcast
