// A student's step with its teacher on the same ranks: the teacher's forward pass, and its weights.
#include <gtest/gtest.h>

#include "sim/memory/memory.h"
#include "sim/plan/step_flops.h"
#include "sim/plan/teacher.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

const Library kLibrary = find_library();

// forward(teacher) + 3 forward(student), over 3 forward(student): 160.48 + 57.91 GFLOP a token with
// 8,192 tokens.
TEST(Distillation, CostsOneForwardPassOfTheTeacher) {
  const Model student = load_model("llama3-8b", kLibrary);
  const auto teacher =
      std::make_shared<const Teacher>(Teacher{.model = load_model("llama3-70b", kLibrary)});
  for (const auto& [seq_len, times] : {std::pair{8192, 3.771}, {4096, 3.909}, {2048, 3.992}}) {
    const Training training{.global_batch_size = 4, .seq_len = seq_len, .teacher = teacher};
    EXPECT_NEAR(step_flops(student, training) / training_flops(student, seq_len, 4), times, 5e-4);
  }
}

/// Returns the matmul FLOPs of all forward passes, counting causal attention as unmasked.
double forward_flops(const Job& job) {
  double sum = 0;
  for (const RankPlace& place : job.ranks) {
    const Program& program = job.programs[place.program];
    for (const Call& call : program.calls)
      for (const Op& op : program.blocks[call.block].ops) {
        const auto* const compute = std::get_if<Compute>(&op.what);
        if (!compute || op.origin.phase != Phase::kForward) continue;
        Kernel kernel = compute->kernel;
        kernel.causal = false;
        if (info(kernel.kind).family != KernelFamily::kMemoryBound) sum += flops_of(kernel).value();
      }
  }
  return sum;
}

struct Held {
  double parameters = 0, others = 0;  ///< bytes of one replica
};
Held held_by_teacher(const Scenario& scenario, const Job& job) {
  Held held;
  for (const RankPlace& place : job.ranks)
    for (const Buffer& buffer : job.programs[place.program].buffers)
      if (buffer.resident && buffer.name.starts_with("teacher."))
        (buffer.category == BufferCategory::kParameters ? held.parameters : held.others) +=
            static_cast<double>(buffer.size.value()) / static_cast<double>(scenario.plan.dp);
  return held;
}

// The teacher has 70,553,706,496 parameters in 16 bits, and no gradients or optimizer state. Norms
// are replicated on all tensor-parallel ranks, and the vocabulary is padded.
TEST(Distillation, HoldsTheTeachersWeightsAndRunsThemOnce) {
  Scenario scenario = load_scenario("distil-llama3-8b-64xh100", kLibrary);
  for (const std::int64_t pp : {1, 2}) {
    scenario.plan.pp = pp;
    scenario.plan.dp = 8 / pp;
    const Job with = build_programs(scenario);
    const Held held = held_by_teacher(scenario, with);
    EXPECT_NEAR(held.parameters, 141.1e9, 0.1e9);
    EXPECT_EQ(held.others, 0);
    Scenario alone = scenario;
    alone.training.teacher = nullptr;
    const double teacher =
        forward_flops_per_sequence(load_model("llama3-70b", kLibrary), 8192).value() * 128;
    EXPECT_NEAR((forward_flops(with) - forward_flops(build_programs(alone))) / teacher, 1, 1e-4)
        << "pp " << pp;
  }
}

std::string refusal_of(const std::string& change) {
  const std::string changes[] = {change};
  try {
    load_changed_scenario("distil-llama3-8b-64xh100", kLibrary, changes);
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

TEST(Distillation, SaysWhatTheTeacherLacks) {
  EXPECT_EQ(refusal_of("teacher.temperature=2"), "");
  EXPECT_NE(refusal_of("teacher.model=llama2-70b")
                .find("has 32000 vocabulary entries, but the student has 128256"),
            std::string::npos);
  EXPECT_NE(refusal_of("teacher.model=mixtral-8x7b").find("has experts"), std::string::npos);
  EXPECT_NE(refusal_of("teacher.temperature=0").find("teacher.temperature"), std::string::npos);
  EXPECT_NE(refusal_of("teacher.on=own_ranks").find("E|||t*32L"), std::string::npos);
  EXPECT_NE(refusal_of("teacher.on=disk").find("top_k"), std::string::npos);
  EXPECT_NE(refusal_of("teacher.top_k=64").find("requires on"), std::string::npos);
  EXPECT_NE(refusal_of("teacher.sends=logits").find("sends"), std::string::npos);
}

// A replica has 16 microbatches of 8,192 tokens. A token needs 8 bytes for each of the teacher's
// top 64 logits, instead of 4 bytes for one label.
TEST(Distillation, FromDiskCostsTheStoredWordsAndNoTeacher) {
  const std::string changes[] = {"teacher.on=disk", "teacher.top_k=64"};
  const Scenario stored = load_changed_scenario("distil-llama3-8b-64xh100", kLibrary, changes);
  Scenario alone = stored;
  alone.training.teacher = nullptr;
  const Prediction with = predict(stored), without = predict(alone);
  EXPECT_EQ(teacher_share(stored.model, stored.training), 0);
  EXPECT_EQ(walk_memory(with.job.programs[0]).total - walk_memory(without.job.programs[0]).total,
            Bytes(16 * 8192 * (8 * 64 - 4)));
  EXPECT_GT(with.report.step_time, without.report.step_time);
  EXPECT_LT(with.report.step_time, without.report.step_time * 1.01);
  EXPECT_NE(with.job.programs[0].timing_only, "");
}

}  // namespace
}  // namespace stepcast
