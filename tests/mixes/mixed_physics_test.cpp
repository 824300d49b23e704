// Checks on seeded random plans that added work and slower links never shorten a step.
#include <gtest/gtest.h>

#include <iostream>

#include "sim/base/numerics/random_draws.h"
#include "sim/predict/described/input_warnings.h"
#include "sim/stepcast.h"
#include "tests/support/environment.h"

namespace stepcast {
namespace {

/// The order in which transfers meet on a link can change a step by this much.
constexpr double kReordering = 0.005;

class PlanDraws {
 public:
  explicit PlanDraws(std::uint64_t seed) : random_(seed) {}

  /// Returns a scenario on two nodes whose plan is open: `with` adds fields and closes it.
  std::string next() {
    const bool has_experts = random_.next() % 3 == 0;
    const std::string tp = one_of({"1", "1", "2"});
    return R"({"topology": "dgx-h100", "num_gpus": 16, "stack": )" +
           one_of({R"("megatron-core")", R"("torchtitan")", R"("transformers")", R"("pytorch")",
                   R"({"like": "transformers", "sharding": "deepspeed"})"}) +
           R"(, "model": {"like": ")" + (has_experts ? "qwen3-30b-a3b" : "llama3-8b") +
           R"(", "num_layers": 4}, "training": {"global_batch_size": )" + one_of({"32", "128"}) +
           R"(, "seq_len": )" + one_of({"512", "4096"}) + R"(}, "plan": {"tp": )" + tp +
           (tp == "1" ? "" : R"(, "sequence_parallel": true)") + R"(, "pp": )" +
           one_of({"1", "1", "2"}) + R"(, "cp": )" + one_of({"1", "1", "2"}) +
           R"(, "zero_stage": )" + one_of({"0", "1", "2", "3", "3"}) + R"(, "micro_batch_size": )" +
           one_of({"1", "2"}) + (has_experts ? R"(, "ep": )" + one_of({"1", "4"}) : "");
  }

  static Scenario with(const std::string& draw, const std::string& fields) {
    return parse_scenario(draw + fields + "}}", Library{STEPCAST_SOURCE_DIR});
  }

 private:
  std::string one_of(const std::vector<std::string>& values) {
    return values[random_.next() % values.size()];
  }

  RandomDraws random_;
};

Seconds step_of(const Scenario& scenario) {
  return predict_step_time(scenario, build_timed_programs(scenario));
}

bool has_a_warning_about_offload(const Scenario& scenario) {
  return std::ranges::count(input_warnings(scenario), "plan.offload", &Problem::path) > 0;
}

/// Returns the number of changes of the draw that are feasible.
std::uint64_t expect_no_gain(const std::string& draw) {
  const Scenario plain = PlanDraws::with(draw, "");
  const Seconds least = step_of(plain) * (1 - kReordering);
  for (BytesPerSec Node::*const link : {&Node::intra_bandwidth, &Node::nic_bandwidth}) {
    Scenario slower = plain;
    slower.topology.node.*link = plain.topology.node.*link * 0.5;
    EXPECT_GE(step_of(slower), least) << "with a slower link";
  }
  std::uint64_t compared = 2;
  for (const std::string field :
       {R"("recompute": "full")", R"("recompute": "by_operator")", R"("offload": "optimizer")",
        R"("offload": "gradients")", R"("offload": "weights")", R"("offload_activations": true)"}) {
    try {
      const Scenario changed = PlanDraws::with(draw, ", " + field);
      if (has_a_warning_about_offload(changed)) continue;
      EXPECT_GE(step_of(changed), least) << field;
      ++compared;
    } catch (const Error& error) {
      EXPECT_NE(error.kind(), ErrorKind::kInternal) << field << ": " << error.what();
    }
  }
  return compared;
}

TEST(MixedPhysics, OffloadRecomputationAndSlowerLinksNeverShortenAStep) {
  const std::uint64_t draws = from_environment("STEPCAST_MIXES", 60);
  PlanDraws plans(from_environment("STEPCAST_MIX_SEED", 1));
  std::uint64_t compared = 0;
  for (std::uint64_t i = 0; i < draws; ++i) {
    const std::string draw = plans.next();
    SCOPED_TRACE(draw + "}}");
    try {
      compared += expect_no_gain(draw);
    } catch (const Error& error) {
      EXPECT_NE(error.kind(), ErrorKind::kInternal) << error.what();
    }
  }
  std::cout << compared << " changes of " << draws << " draws were compared\n";
  EXPECT_GT(compared, 2 * draws) << "Rejected draws test little.";
}

}  // namespace
}  // namespace stepcast
