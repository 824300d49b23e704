// The verifier analyzes a block once for all of its calls. On programs of many plans, each with a
// random fault, it must find the errors that a trace of every op finds.
#include <gtest/gtest.h>

#include <random>

#include "sim/program/short_step.h"
#include "sim/program/verify_calls.h"
#include "sim/program/verify_ops.h"
#include "tests/lowering/job_support.h"

namespace stepcast {
namespace {

using lowering_test::TinyJob;

/// Programs with all that lowering writes: pipelines, splits, recomputation, split backward passes.
std::vector<Program> programs(std::int64_t microbatches = 4) {
  std::vector<Program> programs;
  const auto add = [&](const std::function<void(TinyJob&)>& change) {
    TinyJob tiny;
    tiny.become_llama();
    change(tiny);
    for (Program& program : tiny.job(microbatches).programs) programs.push_back(std::move(program));
  };
  add([](TinyJob& t) { t.plan.tp = t.plan.pp = 2; });
  add([](TinyJob& t) {
    t.plan.tp = t.plan.pp = t.plan.dp = 2;
    t.plan.sequence_parallel = t.plan.overlap_grad_reduce = true;
    t.plan.schedule = "interleaved";
    t.plan.virtual_stages = 2;
    t.plan.bucket_size = Bytes(100'000);
    t.plan.recompute = Recompute::kSelective;
    t.traits.p2p_overlap = true;
  });
  add([](TinyJob& t) {
    t.plan.pp = t.plan.dp = t.plan.cp = 2;
    t.plan.zero_stage = 3;
    t.plan.schedule = "zb_h1";
    t.plan.recompute = Recompute::kFull;
    t.traits.p2p_host_wait = true;
  });
  add([](TinyJob& t) {
    t.plan.tp = t.plan.pp = t.plan.dp = 2;
    t.plan.zero_stage = 1;
    t.plan.schedule = "zb_v";
    t.plan.virtual_stages = 2;
    t.traits.scatter_gather_p2p = true;
  });
  return programs;
}

std::size_t below(std::mt19937& random, std::size_t count) { return random() % count; }

/// Removes or moves a random element of the program.
void change(Program& program, std::mt19937& random) {
  if (below(random, 8) == 0) {
    std::swap(program.calls[below(random, program.calls.size())],
              program.calls[below(random, program.calls.size())]);
    return;
  }
  Block& block = program.blocks[program.calls[below(random, program.calls.size())].block];
  if (block.ops.empty()) return;
  const std::size_t at = below(random, block.ops.size());
  Op& op = block.ops[at];
  switch (below(random, 6)) {
    case 0:
      op.waits_for.clear();
      break;
    case 1:
      op.signals = kNone;
      break;
    case 2:
      block.ops.erase(block.ops.begin() + static_cast<std::ptrdiff_t>(at));
      break;
    case 3:
      std::swap(op, block.ops[below(random, block.ops.size())]);
      break;
    case 4:
      op.stream = static_cast<Stream>(below(random, program.streams.size()));
      break;
    default:
      op.waits_for = {static_cast<EventId>(below(random, program.events.size()))};
  }
}

bool every_op_is_sound(const Program& program) {
  Findings findings;
  check_ops(program, findings);
  return findings.empty();
}

TEST(CallsAreSound, AgreesWithFollowingEveryOp) {
  std::mt19937 random(1);
  int sound = 0, cautious = 0, rounds = 0;
  for (const Program& program : programs()) {
    EXPECT_TRUE(calls_are_sound(program)) << program.name;
    EXPECT_TRUE(every_op_is_sound(program)) << program.name;
    for (int round = 0; round < 150; ++round, ++rounds) {
      Program changed = program;
      for (std::size_t i = below(random, 2); i < 2; ++i) change(changed, random);
      const bool expected = every_op_is_sound(changed);
      const bool seen = calls_are_sound(changed);
      ASSERT_TRUE(expected || !seen) << program.name << ", round " << round;
      cautious += expected && !seen ? 1 : 0;
      sound += expected ? 1 : 0;
    }
  }
  EXPECT_GT(sound, rounds / 20);  // Valid and invalid programs are both common.
  EXPECT_LT(sound, rounds * 19 / 20);
  EXPECT_LT(cautious, rounds / 50);  // false alarms for ops on different rows of a buffer
}

TEST(CallsAreSound, MissesNoFaultInALongStepOrAfterASimilarProgram) {
  std::mt19937 random(2);
  int shortened_faults = 0;
  for (const Program& program : programs(24)) {
    EXPECT_TRUE(calls_are_sound(std::vector{program, program})) << program.name;
    for (int round = 0; round < 40; ++round) {
      std::vector pair{program, program};
      Program& changed = pair.back();
      change(changed, random);
      const bool seen = calls_are_sound(changed);
      ASSERT_TRUE(!seen || every_op_is_sound(changed)) << program.name << ", round " << round;
      ASSERT_EQ(calls_are_sound(pair), seen) << program.name << ", round " << round;
      shortened_faults += !seen && short_step(changed).calls.size() < changed.calls.size() ? 1 : 0;
    }
  }
  EXPECT_GT(shortened_faults, 100);
}

}  // namespace
}  // namespace stepcast
