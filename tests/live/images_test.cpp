// A composed image model trains under every plan as on one rank. Batch norm computes its statistics
// per microbatch, so all plans use the same microbatch size.
#include <gtest/gtest.h>

#include <map>

#include "kernels/launch/cpu_launchers.h"
#include "kernels/runtime/compare/comparison.h"
#include "kernels/runtime/live/cpu_device.h"
#include "kernels/runtime/live/image_source.h"
#include "kernels/runtime/live/live_run.h"
#include "sim/lowering/lower.h"
#include "sim/memory/memory.h"
#include "sim/model/composition.h"
#include "sim/program/verify.h"

namespace stepcast {
namespace {

Model shipped(const std::string& name) {
  Problems problems;
  const JsonDocument file =
      read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/models/" + name + ".json");
  Model model = read_model(file.root(), problems);
  problems.raise_if_any();
  return model;
}

/// Returns the losses of the first steps. Fails if a rank's peak memory is not the predicted one.
std::vector<double> losses_under(const Plan& plan, const std::string& name = "tiny-resnet") {
  const Model model = shipped(name);
  Plan own = plan;
  own.micro_batch_size = 4;
  const Training training{
      .global_batch_size = 32, .seq_len = 1, .precision = Dtype::kFp32, .optimizer = "sgd"};
  const Job job = lower(model, own, training, Traits{.stage_balance = StageBalance::kBalanced});
  EXPECT_TRUE(verify(job).empty());
  const CpuPlatform cores(cpu_launchers());
  const StripesTask task(16, 16, 10, 7);
  const LiveOutcome outcome = run_live(
      job, {.platform = &cores, .batches = &task, .adam = {.learning_rate = 0.02}, .steps = 12});
  EXPECT_EQ(outcome.failure, "");
  for (const ComparedMemory& rank : compare_memory(job, outcome))
    EXPECT_EQ(rank.measured, rank.predicted) << rank.name;
  return outcome.losses(job);
}

TEST(Images, TrainUnderEveryPlanAsOnOneRank) {
  const std::vector<double> one = losses_under({});
  ASSERT_EQ(one.size(), 12u);
  EXPECT_LT(one.back(), one.front());
  struct Case {
    const char* name;
    Plan plan;
  };
  const Case kCases[] = {
      {"dp 2", {.dp = 2}},
      {"dp 4, buckets", {.dp = 4, .overlap_grad_reduce = true, .bucket_size = Bytes(20000)}},
      {"dp 2, zero 1", {.dp = 2, .zero_stage = 1}},
      {"dp 2, zero 3", {.dp = 2, .zero_stage = 3}},
      {"pp 2", {.pp = 2}},
      {"pp 3, gpipe", {.pp = 3, .schedule = "gpipe"}},
      {"pp 2, dp 2", {.pp = 2, .dp = 2}},
      {"recompute full", {.recompute = Recompute::kFull}},
  };
  for (const Case& c : kCases) {
    const std::vector<double> other = losses_under(c.plan);
    ASSERT_EQ(other.size(), one.size()) << c.name;
    for (std::size_t step = 0; step < 6; ++step)
      EXPECT_NEAR(other[step], one[step], 1e-3 * one.front()) << c.name << ", step " << step;
  }
}

TEST(Images, NoStripePatternBelongsToTwoClasses) {
  const StripesTask task(16, 16, 30, 7);
  std::map<std::vector<bool>, std::int32_t> classes;
  for (std::int64_t sample = 0; sample < 1000; ++sample) {
    // With their noise, bright pixels are above 1, and dark ones below 0.
    std::vector<bool> bright;
    for (std::int64_t i = 0; i < 256; ++i) bright.push_back(task.number(sample, i) > 0.5);
    const std::int32_t label = task.token(sample, 1);
    ASSERT_EQ(classes.emplace(bright, label).first->second, label);
  }
}

/// Each microbatch is for one task: of eight, two are for the second.
TEST(Images, OfSeveralTasksTrainUnderEveryPlanAsOnOneRank) {
  const std::string model = "tiny-resnet-tasks";
  const std::vector<double> one = losses_under({}, model);
  ASSERT_EQ(one.size(), 12u);
  EXPECT_LT(one.back(), one.front());
  const Plan buckets{.pp = 1, .overlap_grad_reduce = true, .bucket_size = Bytes(20000)};
  for (const Plan& plan :
       {buckets, Plan{.dp = 2}, Plan{.pp = 2}, Plan{.pp = 2, .schedule = "gpipe"}}) {
    const std::vector<double> other = losses_under(plan, model);
    ASSERT_EQ(other.size(), one.size());
    for (std::size_t step = 0; step < 6; ++step)
      EXPECT_NEAR(other[step], one[step], 1e-3 * one.front()) << to_text(plan) << ", step " << step;
  }
}

/// An untrained model outputs almost zero, so its loss is the mean square of its targets.
TEST(Images, AreLearnedByTheirSquaredErrorUnderEveryPlan) {
  const std::vector<double> one = losses_under({}, "tiny-autoencoder");
  const StripesTask task(16, 16, 10, 7);
  double squares = 0;
  for (std::int64_t sample = 0; sample < 32; ++sample)
    for (std::int64_t i = 0; i < 256; ++i)
      squares += task.number(sample, i) * task.number(sample, i);
  ASSERT_EQ(one.size(), 12u);
  EXPECT_NEAR(one.front(), squares / (32 * 256), 0.02);
  EXPECT_LT(one.back(), one.front());
  for (const Plan& plan : {Plan{.dp = 2, .zero_stage = 3}, Plan{.pp = 2}})
    EXPECT_NEAR(losses_under(plan, "tiny-autoencoder").at(11), one.back(), 1e-4) << to_text(plan);
}

TEST(Images, TrainOnTensorParallelRanksThatEachHaveTheEndsWhole) {
  const std::vector<double> one = losses_under({}, "tiny-vit");
  ASSERT_EQ(one.size(), 12u);
  for (const Plan& plan : {Plan{.tp = 4}, Plan{.tp = 2, .pp = 2, .dp = 2, .zero_stage = 1}})
    EXPECT_NEAR(losses_under(plan, "tiny-vit").at(11), one.back(), 1e-5) << to_text(plan);
}

TEST(Images, TrainWhereAPassOfWeightsBeginsWithANorm) {
  const Plan plan{.pp = 2, .dp = 2, .virtual_stages = 2, .zero_stage = 2, .schedule = "zb_v"};
  EXPECT_NEAR(losses_under(plan, "tiny-vit").at(11), losses_under({}, "tiny-vit").at(11), 1e-5);
}

/// Returns the job of two convolutions, of which the second has the further JSON members `fields`.
Job two_convolutions(const std::string& fields, Dtype precision = Dtype::kFp32) {
  Problems problems;
  const JsonDocument file = parse_json(R"({"name": "two", "parts": {
    "stages": {"kind": "convolutions", "image": [3, 8, 8], "layers": [
      {"kind": "convolution", "channels": 4, "window": 3},
      {"kind": "convolution", "channels": 4, "window": 3, )" +
                                           fields + R"(}]},
    "classes": {"kind": "classifier", "from": "stages", "classes": 4}}})",
                                       "two.json");
  const Model model = read_model(file.root(), problems);
  problems.raise_if_any();
  return lower(
      model, Plan{.micro_batch_size = 2},
      Training{.global_batch_size = 2, .seq_len = 1, .precision = precision, .optimizer = "sgd"},
      Traits{});
}

TEST(Images, SiluAndBatchNormTrainAsWithTheReferenceKernels) {
  const Job job = two_convolutions(R"("activation": "silu")");
  const StripesTask task(8, 8, 4, 7);
  const auto last_loss = [&](LauncherTable launchers) {
    const CpuPlatform cores(launchers);
    const LiveOutcome outcome = run_live(
        job, {.platform = &cores, .batches = &task, .adam = {.learning_rate = 0.5}, .steps = 3});
    EXPECT_EQ(outcome.failure, "");
    return outcome.losses(job).at(2);
  };
  EXPECT_NEAR(last_loss(cpu_launchers()), last_loss(reference_launchers()), 1e-5);
}

TEST(Images, MissingKernelsAreRejectedBeforeRanksStart) {
  const CpuPlatform cores(cpu_launchers());
  LiveOptions options;
  options.platform = &cores;
  for (const Job& job :
       {two_convolutions(R"("groups": 2)"), two_convolutions(R"("groups": 1)", Dtype::kBf16)})
    EXPECT_THROW(check_live(job, options), Error);
}

}  // namespace
}  // namespace stepcast
