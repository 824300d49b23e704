// Data-parallel replicas train as one rank does, under every kind of sharding and reduction.
#include <gtest/gtest.h>

#include <random>

#include "sim/plan/rules/replica_rules.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

TEST(Replicas, ShareWeightsOutInGroups) {
  const ReplicaPlan pairs{.shard_group = 2};
  expect_same_for_both({
      plan("optimizer in pairs", 4, 1, 1, replicas(1, pairs)),
      plan("optimizer in pairs, buckets", 4, 1, 1, all(buckets, replicas(1, pairs))),
      plan("gradients in pairs", 4, 1, 1, replicas(2, pairs)),
      plan("weights in pairs", 4, 1, 1, replicas(3, pairs)),
      plan("weights in pairs, tp 2, sp", 4, 2, 1, all(sequence_parallel, replicas(3, pairs))),
      plan("weights in pairs, pp 2, zb-h1", 4, 1, 2, all(zero_bubble, replicas(3, pairs))),
      plan("weights in pairs, cp 2", 2, 1, 1, all(share_sequences, replicas(3, pairs))),
  });
}

TEST(Replicas, ShardGroupsMayAllReduceInTheLastMicrobatchOnly) {
  const ReplicaPlan once{.shard_group = 2, .all_reduce_last_microbatch = true};
  expect_same_for_both({
      plan("zero 2", 4, 1, 1, all(one_sequence, replicas(2, once))),
      plan("zero 3", 4, 1, 1, all(one_sequence, replicas(3, once))),
      plan("zero 3, pp 2, zb-h1", 4, 1, 2, all(one_sequence, zero_bubble, replicas(3, once))),
  });
}

TEST(Replicas, SumsBetweenGroupsThatAreLeftOutAreSeen) {
  TinyTraining tiny;
  const Outcome one = train(tiny);
  plan("weights in pairs", 4, 1, 1, replicas(3, {.shard_group = 2})).change(tiny);
  tiny.fault = [](Job& job) {
    change_collectives(
        job, [](const Collective& op) { return !over_replicas(op) && !over_tensor(op); },
        leave_out);
  };
  EXPECT_FALSE(distance(one, train(tiny)).small());
}

TEST(Replicas, ReduceGradientsInWhicheverWay) {
  const ReplicaPlan all_reduce{.grad_reduction = GradReduction::kAllReduce};
  ReplicaPlan several = all_reduce, in_pairs = all_reduce;
  several.bucket_elements = 3000;
  in_pairs.shard_group = 2;
  expect_same_for_both({
      plan("optimizer", 2, 1, 1, replicas(1, all_reduce)),
      plan("optimizer, buckets", 4, 1, 1, all(buckets, replicas(1, several))),
      plan("gradients", 2, 1, 1, replicas(2, all_reduce)),
      plan("gradients of several layers", 4, 1, 1, replicas(2, several)),
      plan("gradients of several layers, zb-h1", 2, 1, 2, all(zero_bubble, replicas(2, several))),
      plan("gradients in pairs", 4, 1, 1, replicas(2, in_pairs)),
      plan("weights, gradients of several layers", 2, 1, 1, replicas(3, {.bucket_elements = 3000})),
  });
}

TEST(Replicas, GatherWeightsWhenever) {
  const ReplicaPlan first{.bucket_elements = 3000,
                          .grad_buckets = GradBuckets::kFirstChunk,
                          .overlap_param_gather = true};
  expect_same_for_both({
      plan("in the first forward pass", 2, 1, 1, replicas(1, {.overlap_param_gather = true})),
      plan("the same in buckets", 4, 1, 1, all(buckets, replicas(1, first))),
      plan("the same with stages", 2, 1, 2, all(buckets, interleaved, replicas(1, first))),
      plan("the same, gradients shared out", 2, 1, 1, replicas(2, {.overlap_param_gather = true})),
      plan("kept until backward", 2, 1, 1, replicas(3, {.reshard_after_forward = false})),
      plan("root kept until backward", 2, 1, 1, replicas(3, {.reshard_root = false})),
      plan("none ahead", 2, 1, 1, replicas(3, {.prefetch = 0})),
      plan("three ahead, root kept", 2, 1, 1, replicas(3, {.reshard_root = false, .prefetch = 3})),
      plan("all ahead", 2, 1, 2, replicas(3, {.limit_all_gathers = false})),
  });
}

/// Returns a random plan of at most eight ranks, without incompatible options.
Case random_mix(std::uint32_t seed) {
  std::mt19937 random(seed);
  const auto pick = [&](std::initializer_list<std::int64_t> values) {
    return values.begin()[random() % values.size()];
  };
  const auto flag = [&] { return random() % 2 == 0; };
  Plan p{.tp = pick({1, 2}), .pp = pick({1, 1, 2}), .cp = 1};
  p.dp = 8 / p.tp / p.pp;
  p.zero_stage = pick({1, 2, 3, 3});
  p.overlap_grad_reduce = p.zero_stage < 2 && flag();
  p.bucket_size = Bytes(6000);
  p.recompute = static_cast<Recompute>(pick({0, 1, 2}));
  p.replicas = {.shard_group = pick({0, 2, 4}),
                .grad_reduction = static_cast<GradReduction>(pick({0, 1})),
                .bucket_elements = pick({0, 3000}),
                .grad_buckets = static_cast<GradBuckets>(pick({0, 1})),
                .overlap_param_gather = flag(),
                .reshard_after_forward = flag(),
                .reshard_root = flag(),
                .prefetch = pick({0, 1, 2, 5}),
                .limit_all_gathers = flag()};
  drop_what_does_not_apply(p, {});
  return {"mix " + std::to_string(seed) + ": " + to_text(p),
          [p](TinyTraining& tiny) { tiny.plan = p; }};
}

TEST(Replicas, MixAllChoices) {
  std::vector<Case> mixes;
  for (std::uint32_t seed = 0; seed < 10; ++seed) mixes.push_back(random_mix(seed));
  expect_same_for_both(mixes);
}

}  // namespace
}  // namespace stepcast::live_test
