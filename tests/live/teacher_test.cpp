// Knowledge distillation trains under every plan as on one rank. A student that equals its teacher
// learns nothing.
#include "sim/plan/teacher.h"

#include <gtest/gtest.h>

#include <cmath>

#include "sim/plan/stage_plan.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

/// Returns a student half as deep and half as wide as its teacher, with the same vocabulary.
TinyTraining taught(TinyTraining tiny, double temperature = 1) {
  Model teacher = tiny.model;
  teacher.name = "teacher";
  teacher.num_layers = 8;
  teacher.hidden_size = 32;
  teacher.head_dim = 8;
  teacher.ffn_hidden_size = 64;
  tiny.training.teacher =
      std::make_shared<const Teacher>(Teacher{.model = teacher, .temperature = temperature});
  return tiny;
}

/// The KL divergence is a small difference of large logarithms, so its rounding error scales with
/// the cross-entropy.
void expect_same_student(const Outcome& one, const Outcome& other, const std::string& name) {
  Distance d = distance(one, other);
  d.loss *= one.losses.front() / std::log(20);
  EXPECT_TRUE(d.small()) << name << ": " << d;
  EXPECT_TRUE(other.peaks_equal_the_walk) << name;
}

void expect_same_under(TinyTraining tiny, const std::vector<Case>& cases) {
  tiny.steps = 5;
  const Outcome one = train(tiny);
  for (const Case& c : cases) {
    TinyTraining changed = tiny;
    c.change(changed);
    expect_same_student(one, train(changed), c.name);
  }
}

TEST(Teacher, TeachesTheSameUnderEveryPlan) {
  expect_same_under(taught(gpt(), 2),
                    {plan("dp 2, zero 3", 2, 1, 1, split_weights), plan("tp 2", 1, 2, 1),
                     plan("pp 2", 1, 1, 2), plan("pp 2, interleaved", 1, 1, 2, interleaved),
                     plan("tp 2, pp 2, recompute full", 1, 2, 2, full)});
  expect_same_under(taught(llama()), {plan("dp 2, zero 1, buckets", 2, 1, 1, all(zero, buckets)),
                                      plan("tp 4, sp", 1, 4, 1, sequence_parallel),
                                      plan("pp 2, zb_v", 1, 1, 2, in_a_v)});
}

auto on_own_ranks(const std::string& layout) {
  return [layout](TinyTraining& tiny) {
    Teacher teacher = *tiny.training.teacher;
    teacher.own_ranks = true;
    tiny.training.teacher = std::make_shared<const Teacher>(teacher);
    StagePlan stages;
    stages.parts = read_layout(layout);
    tiny.plan.stages = std::make_shared<const StagePlan>(stages);
  };
}

TEST(Teacher, TeachesTheSameFromRanksOfItsOwn) {
  expect_same_under(taught(gpt()),
                    {plan("three of four", 1, 1, 4, on_own_ranks("E|||t*4L")),
                     plan("two of four, tp 2", 1, 2, 4, on_own_ranks("E||tt|ttL")),
                     plan("one of two, dp 2, zero 1", 2, 1, 2, all(zero, on_own_ranks("E|t*4L")))});
}

TinyTraining with_states(TinyTraining tiny, double weight) {
  Teacher teacher = *tiny.training.teacher;
  teacher.hidden_weight = weight;
  tiny.training.teacher = std::make_shared<const Teacher>(teacher);
  return tiny;
}

TEST(Teacher, TeachesHiddenStatesTheSameUnderEveryPlan) {
  for (const bool final_norm : {true, false}) {
    TinyTraining student = taught(llama());
    student.model.final_norm = final_norm;
    expect_same_under(
        with_states(student, 10),
        {plan("dp 2, zero 3", 2, 1, 1, split_weights), plan("tp 2", 1, 2, 1),
         plan("tp 2, sp", 1, 2, 1, sequence_parallel), plan("pp 2, zb_v", 1, 1, 2, in_a_v),
         plan("three of four", 1, 1, 4, on_own_ranks("E|||t*4L"))});
  }
}

TEST(Teacher, HiddenStatesCountByTheirWeightAndAreApproached) {
  TinyTraining tiny = taught(gpt());
  tiny.steps = 40;
  const double words = train(tiny).losses.front();
  const std::vector<double> once = train(with_states(tiny, 1000)).losses;
  const double twice = train(with_states(tiny, 2000)).losses.front();
  EXPECT_GT(once.front(), 10 * words);
  EXPECT_NEAR((twice - words) / (once.front() - words), 2, 1e-4);
  EXPECT_LT(once.back(), 0.8 * once.front());
}

TEST(Teacher, OnRanksOfItsOwnHasNoLayerBesideItsStudent) {
  TinyTraining tiny = taught(gpt());
  plan("three of four", 1, 1, 4, on_own_ranks("E|||t*4L")).change(tiny);
  std::vector<std::ptrdiff_t> layers;
  for (const Program& program : lower(tiny.model, tiny.plan, tiny.training, tiny.traits).programs)
    layers.push_back(std::ranges::count_if(program.weights, [](const WeightTensor& weight) {
      return weight.gradients == kNone && weight.name.ends_with("qkv.weight");
    }));
  EXPECT_EQ(layers, (std::vector<std::ptrdiff_t>{3, 3, 2, 0}));
}

TEST(Teacher, TeachesOnPlainLoopsAsOnFastKernels) {
  TinyTraining tiny = taught(gpt(), 2);
  const Outcome fast = train(tiny);
  tiny.fast_kernels = false;
  expect_same_student(train(tiny), fast, "plain loops");
}

TEST(Teacher, IsApproached) {
  TinyTraining tiny = taught(gpt());
  tiny.steps = 40;
  const Outcome outcome = train(tiny);
  EXPECT_GT(outcome.losses.front(), 0);
  EXPECT_LT(outcome.losses.back(), 0.5 * outcome.losses.front());
}

/// The student and the teacher start with the same weights.
TEST(Teacher, HasNothingToTeachToItsEqual) {
  for (const std::int64_t tp : {1, 2}) {
    TinyTraining tiny = gpt();
    tiny.plan.tp = tp;
    tiny.training.teacher = std::make_shared<const Teacher>(Teacher{.model = tiny.model});
    const Outcome outcome = train(tiny);
    for (const double loss : outcome.losses) EXPECT_EQ(loss, 0) << "tp " << tp;
    EXPECT_EQ(outcome.gradient_norm(), 0) << "tp " << tp;
  }
}

/// Unless the teacher's row maxima are all-reduced, the ranks sum differently scaled exponentials.
TEST(Teacher, IsMisunderstoodWhereMaximaAreNotShared) {
  TinyTraining tiny = taught(gpt());
  tiny.plan.tp = 2;
  const Outcome one = train(tiny);
  tiny.fault = [](Job& job) {
    change_collectives(
        job, [](const Collective& op) { return op.reduce == ReduceOp::kMax; }, leave_out);
  };
  EXPECT_GT(distance(one, train(tiny)).loss, 4 * one.rounding);
}

}  // namespace
}  // namespace stepcast::live_test
