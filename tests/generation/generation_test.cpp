#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "sim/apps/rl/generation/response_lengths.h"
#include "sim/apps/rl/generation/rollout.h"
#include "sim/scenario/cluster.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

double mean_of(const std::vector<std::int64_t>& lengths) {
  return std::accumulate(lengths.begin(), lengths.end(), 0.0) / static_cast<double>(lengths.size());
}

TEST(ResponseLengths, HaveTheGivenMeanAndALongTail) {
  std::vector<std::int64_t> lengths = response_lengths({.mean = 1200, .max = 8192}, 512, 16);
  ASSERT_EQ(lengths.size(), 8192u);
  EXPECT_NEAR(mean_of(lengths), 1200, 12);
  std::ranges::sort(lengths);
  EXPECT_LT(lengths[4096], 1100);
  EXPECT_EQ(lengths.back(), 8192);
  EXPECT_GE(lengths.front(), 1);
}

TEST(ResponseLengths, ReachTheLimitAsOftenAsStated) {
  const auto lengths = response_lengths({.mean = 1500, .max = 2048, .clip_ratio = 0.4}, 100, 10);
  EXPECT_NEAR(static_cast<double>(std::ranges::count(lengths, 2048)), 400, 10);
  EXPECT_NEAR(mean_of(lengths), 1500, 15);
}

TEST(ResponseLengths, StayBelowTheLimitWithAClipRatioOfZero) {
  const auto lengths = response_lengths({.mean = 1500, .max = 2048, .clip_ratio = 0}, 100, 10);
  EXPECT_LT(std::ranges::max(lengths), 2048);
  EXPECT_NEAR(mean_of(lengths), 1500, 15);
}

TEST(ResponseLengths, KeepAMeanFarBelowTheLimit) {
  EXPECT_NEAR(mean_of(response_lengths({.mean = 8, .max = 32768}, 512, 16)), 8, 0.5);
}

double sum_of(const BatchSchedule& schedule, double DecodeGroup::*figure) {
  double sum = 0;
  for (const DecodeGroup& group : schedule.groups)
    sum += group.iterations * (figure == nullptr ? 1 : group.*figure);
  return sum;
}

TEST(Batching, WithEnoughCacheTakesAsLongAsTheLongestResponse) {
  const std::vector<std::int64_t> responses = {10, 20, 30, 100};
  const BatchSchedule schedule = schedule_batches(responses, 50, 2, {10'000, 8});
  EXPECT_NEAR(sum_of(schedule, nullptr), 100, 1e-9);
  EXPECT_NEAR(sum_of(schedule, &DecodeGroup::sequences), 160, 1e-9);
  EXPECT_EQ(schedule.prefill_tokens, 100) << "The samples of a prompt share its prefill.";
  EXPECT_EQ(schedule.preemptions, 0);
}

TEST(Batching, AdmitsASequenceWhenAnotherEnds) {
  const std::vector<std::int64_t> responses = {10, 30, 10, 10};
  EXPECT_NEAR(sum_of(schedule_batches(responses, 5, 1, {10'000, 2}), nullptr), 30, 1e-9);
}

TEST(Batching, AFullCachePreemptsAndLosesNoToken) {
  const std::vector<std::int64_t> responses(16, 1000);
  const BatchSchedule schedule = schedule_batches(responses, 100, 1, {4000, 16});
  EXPECT_GT(schedule.preemptions, 0);
  EXPECT_GT(schedule.prefill_tokens, 1600);
  EXPECT_NEAR(sum_of(schedule, &DecodeGroup::sequences), 16'000, 1e-6);
  for (const DecodeGroup& group : schedule.groups) EXPECT_LE(group.context_tokens, 4000);
}

TEST(Batching, ASequenceStopsGrowingWhenItsWindowIsFull) {
  // A sequence ends with 0.2 x 1,100 + 0.8 x 200 = 380 tokens, so 16 of them take 6,080.
  const std::vector<std::int64_t> responses(16, 1000);
  const CacheUse use{.windowed_share = 0.8, .window = 200};
  EXPECT_EQ(schedule_batches(responses, 100, 1, {6081, 16, use}).preemptions, 0);
  const BatchSchedule full = schedule_batches(responses, 100, 1, {6000, 16, use});
  EXPECT_GT(full.preemptions, 0);
  EXPECT_NEAR(sum_of(full, &DecodeGroup::sequences), 16'000, 1e-6);
}

TEST(Batching, TheStatesOfRecurrentLayersLimitTheBatch) {
  const std::vector<std::int64_t> responses(8, 10);
  EXPECT_NEAR(sum_of(schedule_batches(responses, 5, 1, {2100, 8, {.state = 1000}}), nullptr), 40,
              1e-9);
}

Decoder decoder_on(const std::string& topology, const std::string& model,
                   const EngineSettings& settings = {}) {
  const Library library{STEPCAST_SOURCE_DIR};
  const Cluster cluster = load_cluster(topology, library);
  return {load_model(model, library), cluster.topology, cluster.device_profile,
          cluster.network_profile, settings};
}

/// An engine that adds nothing to its GEMMs and the reading of its cache.
EngineCosts ideal_engine() {
  EngineCosts costs;
  costs.gemm_factor = costs.expert_factor = 1;
  costs.attention_efficiency = costs.all_reduce_efficiency = 1;
  return costs;
}

double ideal_seconds(const Decoder& decoder, double sequences, double context_tokens) {
  return decoder.time(decoder.iteration(sequences, context_tokens), ideal_engine()).value();
}

// A token of Qwen2.5 7B takes 28 layers x 4 heads x 128 x 2 x 2 = 57,344 bytes. A prefill of 8,192
// tokens takes 8,192 x (6 x 18,944 + 8 x 3,584) = 1.166 GB, and 0.1 GiB lie outside PyTorch.
TEST(Decoder, TheCacheHasWhatTheWeightsLeave) {
  const Decoder decoder = decoder_on("dgx-h100", "qwen2.5-7b");
  EXPECT_NEAR(static_cast<double>(decoder.cache_tokens()),
              (0.6 * 79.65 * 0x1p30 - 2 * 7.616e9 - 1.166e9 - 0.1 * 0x1p30) / 57'344, 2000);
  const Decoder four = decoder_on("dgx-h100", "qwen2.5-7b", {.tp = 4});
  EXPECT_GT(four.cache_tokens(), 5 * decoder.cache_tokens());
}

TEST(Decoder, WindowsAndStatesBoundWhatASequenceTakes) {
  // 40 of Gemma 3 12B's 48 layers have a window of 1,024.
  EXPECT_NEAR(decoder_on("dgx-h100", "gemma3-12b").cache_use().of_sequence(4200),
              (8 * 4200 + 40 * 1024) / 48.0, 1e-6);
  // Qwen3-Next has 12 layers with 2 KV heads of 256, and 36 with a state of 32 x 128 x 128 and a
  // convolution over 8,192 channels.
  EXPECT_NEAR(decoder_on("dgx-h100", "qwen3-next-80b-a3b").cache_use().of_sequence(1000),
              1000 + 36 * (4 * 32 * 128 * 128 + 2 * 3 * 8192) / (12 * 2 * 256 * 4.0), 1e-6);
}

TEST(Decoder, OneSequenceIsBoundByReadingTheWeights) {
  const Decoder decoder = decoder_on("dgx-h100", "qwen2.5-7b");
  const double reading = 2 * 7.07e9 / 3.35e12;  // all parameters but the embedding
  EXPECT_GT(ideal_seconds(decoder, 1, 0), reading);
  EXPECT_LT(ideal_seconds(decoder, 16, 0), 1.6 * reading);
  EXPECT_NEAR(ideal_seconds(decoder, 16, 1e5) - ideal_seconds(decoder, 16, 0),
              1e5 * 57'344 / 3.35e12, 1e-5);
  EXPECT_GT(ideal_seconds(decoder_on("dgx-a100-80g", "qwen2.5-7b"), 1, 0),
            1.3 * ideal_seconds(decoder, 1, 0));
}

TEST(Decoder, ASmallBatchReadsOnlySomeExperts) {
  const Decoder decoder = decoder_on("dgx-h200", "qwen3-30b-a3b", {.memory_utilization = 0.9});
  EXPECT_GT(ideal_seconds(decoder, 64, 0), 3 * ideal_seconds(decoder, 1, 0));
}

TEST(Rollout, EndsWithItsSlowestEngine) {
  const std::vector<std::int64_t> responses = {100, 100, 100, 1000};
  const Rollout rollout(decoder_on("dgx-h100", "qwen2.5-7b"),
                        {.responses = responses, .engines = 2, .max_num_seqs = 8});
  const RolloutTimes times = rollout.times(ideal_engine());
  EXPECT_NEAR(times.mean_engine / times.slowest_engine, 0.55, 0.02);
}

}  // namespace
}  // namespace stepcast
