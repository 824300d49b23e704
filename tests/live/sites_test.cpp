// Live training across sites that synchronize by other methods than a gradient all-reduce in every
// step. Each method is tested in a case whose result is known.
#include <gtest/gtest.h>

#include <cmath>

#include "sim/plan/gossip_graphs.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

using Pattern = BetweenSites::Pattern;
using Exchange = BetweenSites::Exchange;

/// Returns settings that average the sites' weights after every step.
BetweenSites outer_rate_one() {
  return {.exchange = Exchange::kWeightChanges, .learning_rate = 1, .momentum = 0};
}

/// `rule` between as many sites as there are replicas, unless `sites` says how many.
auto between(const BetweenSites& rule, std::int64_t sites = 0) {
  return [=](TinyTraining& tiny) {
    tiny.plan.sites = sites > 0 ? sites : tiny.plan.dp;
    tiny.plan.between_sites = rule;
  };
}

TinyTraining with_sgd() {
  TinyTraining tiny;
  tiny.training.optimizer = "sgd";
  tiny.steps = 6;
  return tiny;
}

/// Each site has different gradients, so only the losses can be compared.
void expect_same_losses(const TinyTraining& base, const std::vector<Case>& cases, double most) {
  const Outcome one = train(base);
  TinyTraining apart = base;
  plan("sites that never meet", 2, 1, 1, between({.period = 100})).change(apart);
  EXPECT_GT(distance(one, train(apart)).loss, 5 * most);
  for (const Case& c : cases) {
    TinyTraining changed = base;
    c.change(changed);
    const Outcome other = train(changed);
    EXPECT_LE(distance(one, other).loss, most) << c.name;
    EXPECT_TRUE(other.peaks_equal_the_walk) << c.name;
  }
}

// SGD with momentum is linear in the gradients, so averaging the weights after local steps equals
// one step with the mean gradient.
TEST(Sites, MeansInEveryStepAreDataParallelism) {
  const auto diloco = between(outer_rate_one());
  const auto two_sites = between(outer_rate_one(), 2);
  const std::vector<Case> cases = {
      plan("2 sites", 2, 1, 1, diloco),
      plan("4 sites", 4, 1, 1, all(one_sequence, diloco)),
      plan("2 sites of 2", 4, 1, 1, all(one_sequence, two_sites)),
      plan("2 sites of 2, zero 1", 4, 1, 1, all(zero, two_sites)),
      plan("2 sites of 2, zero 3", 4, 1, 1, all(split_weights, two_sites)),
      plan("2 sites, tp 2, pp 2", 2, 2, 2, diloco),
      plan("2 sites of 2, buckets", 4, 1, 1, all(buckets, two_sites)),
      plan("2 sites, means of weights", 2, 1, 1, between({})),
      plan("2 sites of 2, means of weights, zero 1", 4, 1, 1, all(zero, between({}, 2))),
  };
  expect_same_losses(with_sgd(), cases, 3e-6);
}

TEST(Sites, MeansInEveryStepAreDataParallelismInBf16) {
  TinyTraining tiny = with_sgd();
  tiny.training.precision = Dtype::kBf16;
  const auto two_sites = between(outer_rate_one(), 2);
  expect_same_losses(tiny,
                     {plan("2 sites", 2, 1, 1, between(outer_rate_one())),
                      plan("2 sites of 2", 4, 1, 1, two_sites),
                      plan("2 sites of 2, zero 1", 4, 1, 1, all(zero, two_sites))},
                     1e-3);
}

// On a complete graph everybody is a neighbour.
TEST(Sites, GossipOnACompleteGraphIsDataParallelism) {
  const auto gossip = between({.pattern = Pattern::kGossip, .graph = "complete"});
  expect_same_losses(
      with_sgd(),
      {plan("2 sites", 2, 1, 1, gossip), plan("4 sites", 4, 1, 1, gossip),
       plan("2 sites of 2, zero 1", 4, 1, 1,
            all(zero, between({.pattern = Pattern::kGossip, .graph = "complete"}, 2)))},
      3e-6);
}

using Weights = std::vector<float>;

/// All weights of each rank after every step; `change` may set other ones before the first.
std::vector<std::vector<Weights>> weights_by_step(
    const TinyTraining& tiny, double learning_rate,
    const std::function<float(std::size_t rank, std::size_t element)>& first = {}) {
  const Job job = lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
  EXPECT_EQ(verify(job), std::vector<std::string>{});
  const std::size_t ranks = job.ranks.size();
  std::vector<std::vector<Weights>> steps(static_cast<std::size_t>(tiny.steps),
                                          std::vector<Weights>(ranks));
  ThreadGroup group({.ranks = static_cast<int>(ranks), .mailbox_bytes = std::size_t{1} << 20});
  group.run([&](RankContext& context) {
    const auto own = static_cast<std::size_t>(context.rank());
    const LiveRank rank = connect(job, context, kPlainLoops);
    const Program& program = program_of(job, context.rank());
    Executor executor(program, rank, {.adam = {.learning_rate = learning_rate}});
    if (first)
      for (const WeightTensor& tensor : program.weights) {
        Weights values = executor.weight(tensor);
        for (std::size_t i = 0; i < values.size(); ++i) values[i] += first(own, i);
        executor.set_weight(tensor, values);
      }
    const CountingTask task(tiny.model.vocab_size, 7);
    for (std::vector<Weights>& step : steps) {
      executor.run_step(task);
      for (const WeightTensor& tensor : program.weights) {
        const Weights values = executor.weight(tensor);
        step[own].insert(step[own].end(), values.begin(), values.end());
      }
    }
    return 0;
  });
  return steps;
}

double largest_difference(const std::vector<Weights>& ranks) {
  double largest = 0;
  for (const Weights& rank : ranks)
    for (std::size_t i = 0; i < rank.size(); ++i)
      largest = std::max(largest, std::abs(static_cast<double>(rank[i]) - ranks.front()[i]));
  return largest;
}

// The sites' weights diverge between exchanges, and are equal after each exchange.
TEST(Sites, MeetEveryPeriod) {
  TinyTraining tiny = with_sgd();
  plan("2 sites", 2, 1, 1, between({.period = 3, .exchange = Exchange::kWeightChanges}))
      .change(tiny);
  const auto steps = weights_by_step(tiny, 0.1);
  for (const std::size_t step : {0, 1, 3, 4}) EXPECT_GT(largest_difference(steps[step]), 1e-4);
  for (const std::size_t step : {2, 5}) EXPECT_EQ(largest_difference(steps[step]), 0) << step;
}

// With change d of the weights w, momentum m and rate r the first outer step by Nesterov's rule is
// w - r (d + m d), and that of plain means w - d.
TEST(Sites, StepByTheOuterOptimizer) {
  TinyTraining tiny = with_sgd();
  tiny.steps = 1;
  const auto first_step = [&](const BetweenSites& rule) {
    TinyTraining changed = tiny;
    plan("2 sites", 2, 1, 1, between(rule)).change(changed);
    return weights_by_step(changed, 0.1).front().front();
  };
  TinyTraining still = tiny;
  const Weights before = weights_by_step(still, 0).front().front();
  const Weights mean = first_step(outer_rate_one());
  const Weights nesterov = first_step({.exchange = Exchange::kWeightChanges});
  const Weights sgd = first_step(
      {.exchange = Exchange::kWeightChanges, .optimizer = BetweenSites::Optimizer::kSgd});
  ASSERT_EQ(mean.size(), before.size());
  for (std::size_t i = 0; i < mean.size(); ++i) {
    const float change = before[i] - mean[i];
    ASSERT_NEAR(nesterov[i], before[i] - 0.7F * 1.9F * change, 2e-6) << i;
    ASSERT_NEAR(sgd[i], before[i] - 0.7F * change, 2e-6) << i;
  }
}

// Adam is not linear, so only averaging before its update is equivalent to data parallelism.
TEST(Sites, MeansOfGradientsAreDataParallelismUnderAdam) {
  const BetweenSites gossip{
      .pattern = Pattern::kGossip, .graph = "complete", .exchange = Exchange::kGradients};
  for (const BetweenSites& rule : {gossip, BetweenSites{.period = 2, .from_step = 100}})
    expect_same_losses(
        plain_llama(),
        {plan("4 sites", 4, 1, 1, between(rule)),
         plan("2 sites of 2, buckets", 4, 1, 1, all(buckets, between(rule, 2))),
         plan("2 sites of 2, zero 1", 4, 1, 1, all(zero, between(rule, 2))),
         plan("2 sites of 2, zero 3", 4, 1, 1, all(split_weights, between(rule, 2))),
         plan("2 sites, tp 2, sp, pp 2", 2, 2, 2, all(sequence_parallel, between(rule)))},
        3e-6);
}

TEST(Sites, GoTheirOwnWaysFromAGivenStepOn) {
  TinyTraining tiny = with_sgd();
  plan("2 sites of 2", 4, 1, 1, between({.period = 3, .from_step = 4}, 2)).change(tiny);
  const auto steps = weights_by_step(tiny, 0.1);
  for (const std::size_t step : {0, 1, 2, 5}) EXPECT_EQ(largest_difference(steps[step]), 0) << step;
  for (const std::size_t step : {3, 4}) EXPECT_GT(largest_difference(steps[step]), 1e-4) << step;
}

// Weight changes are sent after step 3. The sites train independently until these arrive. Each site
// then moves halfway from its own weights to the mean weights of step 3.
TEST(Sites, MergeWhatTravelledBesideTheirSteps) {
  const auto steps_under = [](const BetweenSites& rule) {
    TinyTraining tiny = with_sgd();
    plan("2 sites of 2", 4, 1, 1, between(rule, 2)).change(tiny);
    return weights_by_step(tiny, 0.1);
  };
  const auto alone = steps_under({.period = 100});
  for (const std::size_t delay : {1, 2, 3}) {
    BetweenSites rule = outer_rate_one();
    rule.period = 3;
    rule.delay = static_cast<std::int64_t>(delay);
    const auto steps = steps_under(rule);
    EXPECT_EQ(steps[1 + delay], alone[1 + delay]);
    Weights wanted = alone[2 + delay][0];
    for (std::size_t i = 0; i < wanted.size(); ++i)
      wanted[i] = wanted[i] / 2 + (alone[2][0][i] + alone[2][2][i]) / 4;
    EXPECT_LT(largest_difference({wanted, steps[2 + delay][0], steps[2 + delay][1]}), 1e-6);
    EXPECT_GT(largest_difference({wanted, alone[2 + delay][0]}), 1e-4);
  }
}

/// Returns a run whose sites gossip over `graph`. Callers use a learning rate of zero, so that only
/// the averaging changes the weights.
TinyTraining still_sites(std::int64_t sites, const std::string& graph, int steps) {
  TinyTraining tiny = with_sgd();
  tiny.model.num_layers = 1;
  tiny.training.global_batch_size = sites;
  tiny.steps = steps;
  plan("sites", sites, 1, 1, between({.pattern = Pattern::kGossip, .graph = graph})).change(tiny);
  return tiny;
}

// On a ring of 16, the slowest eigenmode decays by 1/3 + 2/3 cos(2 pi / 16) = 0.949253 per step.
TEST(Gossip, SitesOnARingAgreeAtTheRateOfTheSpectralGap) {
  const auto steps = weights_by_step(still_sites(16, "ring", 20), 0, [](std::size_t rank, auto) {
    return std::cos(2 * 3.14159265F * static_cast<float>(rank) / 16);
  });
  const double left = largest_difference(steps[19]) / largest_difference(steps[9]);
  const double want = gossip_speed(find_gossip_graph("ring"), 16).left;
  EXPECT_NEAR(want, 0.949253, 1e-6);
  EXPECT_NEAR(std::pow(left, 0.1), want, 0.01 * (1 - want));
}

// Ying et al. 2021, theorem 2: after log2 n steps everybody has the exact mean.
TEST(Gossip, OnePeerByTurnsComesToTheMean) {
  const auto steps =
      weights_by_step(still_sites(8, "one_peer_exponential", 3), 0,
                      [](std::size_t rank, auto) { return rank == 5 ? 8.0F : 0.0F; });
  EXPECT_GT(largest_difference(steps[1]), 1);
  EXPECT_LT(largest_difference(steps[2]), 1e-5);
}

ParameterServers two_servers(bool waits) {
  ParameterServers servers;
  servers.count = 2;
  servers.waits = waits;
  return servers;
}

auto ask_servers(bool waits, std::int64_t sites = 1) {
  return [=](TinyTraining& tiny) {
    tiny.plan.servers = two_servers(waits);
    tiny.plan.sites = sites;
    if (!waits) tiny.plan.between_sites.pattern = Pattern::kServers;
  };
}

// Synchronous parameter servers compute the same sum of gradients as an all-reduce.
TEST(Servers, ThatAllWaitForAreASumOfGradients) {
  expect_same_for_both({plan("dp 2", 2, 1, 1, ask_servers(true)),
                        plan("dp 4, buckets", 4, 1, 1, all(buckets, ask_servers(true))),
                        plan("dp 2, tp 2, pp 2", 2, 2, 2, ask_servers(true))});
}

// Asynchronous servers add the updates of n replicas instead of averaging them. SGD is linear in
// the learning rate, so 1 / n of that rate gives the step of the mean gradient.
TEST(Servers, ThatNobodyWaitsForAddUpTheChangesOfAll) {
  const TinyTraining tiny = with_sgd();
  const auto steps_of = [&](const Case& c, double rate) {
    TinyTraining changed = tiny;
    c.change(changed);
    changed.traits.grad_norm_clip = false;
    return weights_by_step(changed, rate);
  };
  const auto mean = steps_of(plan("dp 2", 2, 1, 1), 0.1);
  const auto sum = steps_of(plan("2 replicas", 2, 1, 1, ask_servers(false, 2)), 0.05);
  const auto of_pairs =
      steps_of(plan("2 sites of 2", 4, 1, 1, all(one_sequence, ask_servers(false, 2))), 0.05);
  for (std::size_t step = 0; step < mean.size(); ++step) {
    EXPECT_EQ(largest_difference(sum[step]), 0) << step;
    EXPECT_LT(largest_difference({mean[step][0], sum[step][0], of_pairs[step][0]}), 2e-6) << step;
  }
  EXPECT_GT(largest_difference({mean[0][0], mean[5][0]}), 1e-3);
}

}  // namespace
}  // namespace stepcast::live_test
