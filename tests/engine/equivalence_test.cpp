// Whatever makes the engine fast must not change its results: folding, max-plus maps, joined lanes,
// closed forms, joint maps. 200 random jobs, each simulated in several ways.
#include <gtest/gtest.h>

#include <cmath>
#include <memory>

#include "sim/engine/meetings.h"
#include "tests/engine/random_jobs.h"
#include "tests/support/maxmin_solver.h"

namespace stepcast {
namespace {

constexpr int kCases = 200;
constexpr double kRelative = 1e-12;
/// SimGrid's clock merges events closer than 1e-12 s: a few of them in a step of some 100 us.
constexpr double kClock = 1e-10;

Simulation run(const RandomCase& test, const SimulateOptions& options,
               const EngineChoices& choices) {
  const Fabric fabric(test.topology, static_cast<std::int64_t>(test.job.ranks.size()));
  return run_job(test.job, fabric, round_costs(test.stack), options, choices);
}

/// Every rank ends at the same time in both.
void expect_same(const Simulation& a, const Simulation& b, double relative, std::uint64_t seed) {
  ASSERT_EQ(a.class_of_rank.size(), b.class_of_rank.size());
  const double tolerance = relative * a.step_time.value();
  EXPECT_NEAR(a.step_time.value(), b.step_time.value(), tolerance) << "case " << seed;
  for (std::size_t rank = 0; rank < a.class_of_rank.size(); ++rank)
    ASSERT_NEAR(a.ranks[a.class_of_rank[rank]].end.value(),
                b.ranks[b.class_of_rank[rank]].end.value(), tolerance)
        << "case " << seed << " rank " << rank;
}

TEST(Equivalence, FoldedEqualsUnfolded) {
  const auto solver = make_maxmin_solver();
  int folded_cases = 0;
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    SimulateOptions options = test.options;
    const EngineChoices choices{.compile = {.lanes = Lanes::kSeparate}, .solver = solver.get()};
    const Simulation folded = run(test, options, choices);
    options.folding = Folding::kOff;
    const Simulation unfolded = run(test, options, choices);
    EXPECT_EQ(unfolded.ranks.size(), test.job.ranks.size());
    folded_cases += folded.ranks.size() < unfolded.ranks.size();
    expect_same(folded, unfolded, kRelative, seed);
    options.folding = Folding::kKeepReplicas;
    expect_same(folded, run(test, options, choices), kRelative, seed);
  }
  EXPECT_GT(folded_cases, kCases / 2);
}

TEST(Equivalence, MapsEqualOpByOp) {
  const auto solver = make_maxmin_solver();
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    EngineChoices choices{.compile = {.lanes = Lanes::kSeparate}, .solver = solver.get()};
    const Simulation maps = run(test, test.options, choices);
    choices.compile.macros = false;
    expect_same(maps, run(test, test.options, choices), kRelative, seed);
  }
}

TEST(Equivalence, JoinedLanesEqualSeparateOnesUnlessTheySaySo) {
  const auto solver = make_maxmin_solver();
  int refused = 0;
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    EngineChoices choices{.compile = {.lanes = Lanes::kSeparate}, .solver = solver.get()};
    const Simulation separate = run(test, test.options, choices);
    choices.compile.lanes = Lanes::kJoined;
    try {
      expect_same(separate, run(test, test.options, choices), kRelative, seed);
    } catch (const PostedTooLate&) {
      ++refused;
    }
  }
  EXPECT_LT(refused, kCases / 10);
}

TEST(Equivalence, JointMapsEqualAMeetingForEveryCollective) {
  const auto solver = make_maxmin_solver();
  int shortened = 0;
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    SimulateOptions options;
    options.attribute = false;
    // Different starts keep the members of every group apart.
    for (std::uint64_t rank = 0; rank < test.job.ranks.size(); ++rank)
      options.start.emplace_back(1e-6 * static_cast<double>((rank * 37 + seed) % 101));
    const Fabric fabric(test.topology, std::ssize(test.job.ranks));
    const PreparedJob prepared(test.job, fabric, options);
    const CostModel costs = round_costs(test.stack);
    EngineChoices choices{.compile = {}, .solver = solver.get()};
    const Simulation plain = run_job_in_lanes(prepared, costs, choices);
    choices.joint_maps = true;
    const Simulation joint = run_job_in_lanes(prepared, costs, choices);
    expect_same(plain, joint, kRelative, seed);
    shortened += joint.events < plain.events;
  }
  EXPECT_GT(shortened, kCases / 10);
}

std::vector<Seconds> times_by_cause(const Simulation& simulation) {
  std::vector<Seconds> all;
  for (const RankReport& rank : simulation.ranks) {
    all.insert(all.end(),
               {rank.time.compute, rank.time.wait_host, rank.time.tail, rank.work, rank.cpu_work});
    all.insert(all.end(), rank.compute_by_kind.begin(), rank.compute_by_kind.end());
    for (const ChannelWait& wait : rank.time.waits) all.insert(all.end(), {wait.time, wait.moving});
  }
  return all;
}

TEST(Equivalence, TimesByCauseHaveTheSameBitsWithSpans) {
  const auto solver = make_maxmin_solver();
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    SimulateOptions with_spans = test.options;
    with_spans.spans = true;
    const EngineChoices choices{.compile = {.lanes = Lanes::kSeparate}, .solver = solver.get()};
    EXPECT_EQ(times_by_cause(run(test, test.options, choices)),
              times_by_cause(run(test, with_spans, choices)))
        << "case " << seed;
  }
}

/// Returns three calls of kernels with collectives that they mostly, but not always, start and wait
/// for.
Program random_layers(std::mt19937& random) {
  ProgramBuilder builder("rank", 3);
  const EventId computed = builder.event("computed"), reduced = builder.event("reduced");
  const BlockId block = builder.begin_block("layers");
  const auto duration = [&] { return 1 + static_cast<std::int64_t>(random() % 997); };
  const auto mostly = [&](EventId event) {
    return random() % 8 == 0 ? std::vector<EventId>{} : std::vector{event};
  };
  std::vector<EventId> waits;
  for (int layer = 0; layer < 12; ++layer) {
    while (random() % 3 != 0)
      builder.compute(gemm_us(duration()), {}, {}, {std::exchange(waits, {})});
    builder.compute(gemm_us(duration()), {}, {}, {waits, computed});
    builder.collective(Stream::kTensor,
                       {.kind = CollectiveKind::kAllReduce,
                        .channel = random() % 2 ? Channel::kTensor : Channel::kModel,
                        .size = nvlink_us(duration()),
                        .dtype = Dtype::kFp16},
                       {mostly(computed), reduced});
    while (random() % 2 == 0) builder.compute(gemm_us(duration()), {}, {});
    waits = mostly(reduced);
    if (random() % 8 == 0) builder.host_wait(Stream::kTensor);
  }
  for (std::uint32_t microbatch = 0; microbatch < 3; ++microbatch) builder.call(block, microbatch);
  return std::move(builder).finish();
}

TEST(Equivalence, StretchesHaveTheTimesByCauseOfTheirOps) {
  const auto solver = make_maxmin_solver();
  std::mt19937 random(1);
  for (int round = 0; round < kCases; ++round) {
    RandomCase test;
    test.topology = nvswitch_cluster(1);
    test.job.programs = {random_layers(random)};
    test.job.ranks = {place(0), place(0)};
    add_group(test.job, Channel::kTensor, {0, 1});
    add_group(test.job, Channel::kModel, {0, 1});
    test.stack = silent_cpu();
    // The CPU ranges from far ahead to mostly behind.
    test.stack.issue_forward = test.stack.issue_collective = Seconds(3.1415e-6 * round);
    EngineChoices choices{.compile = {}, .solver = solver.get()};
    const std::vector<Seconds> quick = times_by_cause(run(test, {}, choices));
    choices.compile.macros = false;
    const std::vector<Seconds> plain = times_by_cause(run(test, {}, choices));
    for (std::size_t i = 0; i < plain.size(); ++i)
      ASSERT_NEAR(quick[i].value(), plain[i].value(), 1e-12) << "case " << round << ", time " << i;
  }
}

TEST(Equivalence, SimgridEqualsThePlainSolver) {
  const auto solver = make_maxmin_solver();
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    EngineChoices choices{.compile = {.lanes = Lanes::kSeparate}, .solver = solver.get()};
    const Simulation plain = run(test, test.options, choices);
    choices.solver = nullptr;
    expect_same(plain, run(test, test.options, choices), kClock * 1e3, seed);
  }
}

TEST(Equivalence, TimesByCauseAddUpInEveryCase) {
  const auto solver = make_maxmin_solver();
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    const Simulation result = run(test, test.options, {.compile = {}, .solver = solver.get()});
    for (const RankReport& rank : result.ranks) {
      EXPECT_NEAR(sum_of(rank.time), result.step_time.value(), kRelative * result.step_time.value())
          << "case " << seed << " rank " << rank.representative;
      EXPECT_LE(rank.time.wait("pipeline").moving, rank.time.wait("pipeline").time);
      EXPECT_GE(rank.time.wait_host.value(), 0);
      EXPECT_GE(rank.time.tail.value(), -1e-15);
    }
  }
}

/// What the coupled transfers of the default fidelity leave out is how chunks of one collective
/// meet those of another: measured here, 4 of 200 cases are more than 2 % off, the worst 7.5 %.
TEST(Equivalence, FluidIsCloseToMessageLevel) {
  const auto solver = make_maxmin_solver();
  double sum = 0;
  int off = 0;
  for (std::uint64_t seed = 0; seed < kCases; ++seed) {
    const RandomCase test = random_case(seed);
    SimulateOptions options = test.options;
    const EngineChoices choices{.compile = {.lanes = Lanes::kSeparate}, .solver = solver.get()};
    const Simulation fluid = run(test, options, choices);
    options.fidelity = Fidelity::kMessage;
    const double error = fluid.step_time / run(test, options, choices).step_time - 1;
    EXPECT_LT(std::abs(error), 0.1) << "case " << seed;
    off += std::abs(error) > 0.02;
    sum += error;
  }
  EXPECT_LE(off, kCases / 20);
  EXPECT_LT(std::abs(sum / kCases), 0.005);
}

TEST(Equivalence, TheSameJobTwiceGivesTheSameBits) {
  for (std::uint64_t seed = 0; seed < 10; ++seed) {
    const RandomCase test = random_case(seed);
    const Simulation a = run(test, test.options, {}), b = run(test, test.options, {});
    EXPECT_EQ(a.step_time, b.step_time);
  }
}

}  // namespace
}  // namespace stepcast
