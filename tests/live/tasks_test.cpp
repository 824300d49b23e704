// Tasks with texts of unlike length train under every plan as on one rank.
#include <gtest/gtest.h>

#include <cmath>

#include "sim/base/numerics/random_draws.h"
#include "sim/model/composition.h"
#include "sim/plan/stage_plan.h"
#include "tests/live/reader.h"

namespace stepcast::live_test {
namespace {

TinyTraining reader_with(const std::function<void(Composition&)>& change) {
  TinyTraining tiny = reader();
  Composition composition = *tiny.model.composition;
  change(composition);
  tiny.model.composition = std::make_shared<const Composition>(std::move(composition));
  return tiny;
}

void in_towers(TinyTraining& tiny) {
  StagePlan stages;
  stages.towers = {{"text", 1}, {"trunk", 2}, {"words", 1}};
  tiny.plan.stages = std::make_shared<const StagePlan>(stages);
}

// An untrained model guesses uniformly: among 256 token IDs for half of the sequences, and among 4
// classes for the others.
TEST(TextTasks, CountByTheirSharesWhateverTheirLengthAndAreLearned) {
  TinyTraining tiny = reader();
  tiny.steps = 40;
  const std::vector<double> losses = train(tiny).losses;
  EXPECT_NEAR(losses.front(), (std::log(256) + std::log(4)) / 2, 0.03);
  EXPECT_LT(losses.back(), losses.front() - 0.03);
}

TEST(TextTasks, TrainUnderEveryPlanAsOnOneRank) {
  expect_same(reader(),
              {plan("dp 2, zero 1, buckets", 2, 1, 1, all(zero, buckets)), plan("tp 2", 1, 2, 1),
               plan("pp 4", 1, 1, 4), plan("towers", 1, 1, 4, in_towers)},
              5);
}

TEST(TextTasks, TrainUnderRandomMixesAsOnOneRank) {
  RandomDraws draws(19);
  const auto one_of = [&](const std::vector<void (*)(TinyTraining&)>& changes) {
    return changes[draws.next() % changes.size()];
  };
  std::vector<Case> cases;
  for (int mix = 0; mix < 24; ++mix) {
    const auto schedule =
        one_of({nothing_more, gpipe, interleaved, zero_bubble, in_a_v, pairs_in_a_v});
    const auto again = one_of({nothing_more, selective, full});
    const auto shards = one_of({nothing_more, zero});
    const auto sums = one_of({nothing_more, buckets});
    cases.push_back(plan("mix " + std::to_string(mix), 1 + mix % 2, 1 + mix / 2 % 2, 2,
                         all(schedule, again, shards, sums)));
  }
  expect_same(reader(), cases, 2);
}

TEST(TextTasks, AreLearnedTheSameInAnyOrder) {
  const Distance d =
      distance(train(reader()), train(reader_with([](Composition& all) { all.task_seed = {}; })));
  EXPECT_TRUE(d.small()) << d;
}

TEST(TextTasks, TrainTheirHeadsBehindAFrozenTrunk) {
  const TinyTraining tiny =
      reader_with([](Composition& all) { all.parts[0].frozen = all.parts[1].frozen = true; });
  const Outcome outcome = train(tiny);
  EXPECT_EQ(outcome.gradients.size(), 4u) << "gain and bias of a norm, and a classifier";
  expect_same(tiny, {plan("dp 2, tp 2, pp 2", 2, 2, 2)}, 3);
}

TEST(TextTasks, AtSitesOfTheirOwnTrainTheSameHoweverASiteIsCut) {
  const auto losses = [](const Case& c) {
    TinyTraining tiny = reader();
    tiny.steps = 6;
    all(a_task_at_each_site, c.change)(tiny);
    const Outcome outcome = train(tiny);
    EXPECT_TRUE(outcome.peaks_equal_the_walk) << c.name;
    return outcome.losses;
  };
  const std::vector<double> whole = losses(plan("whole", 2, 1, 1));
  for (const Case& c :
       {plan("tp 2", 2, 2, 1), plan("pp 2", 2, 1, 2), plan("towers", 2, 1, 4, in_towers)})
    EXPECT_NEAR(losses(c).back(), whole.back(), 2e-5) << c.name;
  const double shared = losses(plan("two replicas", 4, 1, 1)).back();
  EXPECT_NEAR(losses(plan("zero 1", 4, 1, 1, zero)).back(), shared, 2e-5);
  const auto merged_at_end = [](TinyTraining& tiny) { tiny.plan.between_sites.period = 6; };
  const std::vector<double> apart = losses(plan("apart", 2, 1, 1, merged_at_end));
  EXPECT_EQ(apart[1], whole[1]);
  EXPECT_GT(std::abs(apart.back() - whole.back()), 1e-4);
}

}  // namespace
}  // namespace stepcast::live_test
