// MoE layers and optimizer state as each framework holds and moves them.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <variant>

#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Returns two layers of Qwen3-30B-A3B on 16 H100: 128 experts, of which a token has 8.
Scenario two_moe_layers(const std::string& stack, const std::string& plan,
                        const std::string& training = "") {
  Scenario scenario = parse_scenario(
      R"({"model": {"like": "qwen3-30b-a3b", "num_layers": 2}, "topology": "dgx-h100", "stack": )" +
          stack + R"(, "plan": {"dp": 16, )" + plan +
          R"(}, "training": {"global_batch_size": 16, "seq_len": 4096)" + training + "}}",
      Library{STEPCAST_SOURCE_DIR});
  if (training.find("expert_load") == std::string::npos) scenario.training.expert_load.reset();
  return scenario;
}

/// Returns the bytes of the all-to-alls in the blocks of the first program.
double all_to_all_bytes(const Scenario& scenario) {
  double bytes = 0;
  const Job job = build_timed_programs(scenario);
  for (const Block& block : job.programs.front().blocks)
    for (const Op& op : block.ops)
      if (const auto* collective = std::get_if<Collective>(&op.what);
          collective && collective->kind == CollectiveKind::kAllToAll)
        bytes += static_cast<double>(collective->size.value());
  return bytes;
}

StageMemory first_stage_of(const Scenario& scenario) {
  return predict(scenario).report.memory.front();
}

TEST(MoeFrameworks, Fp8DispatchHalvesTwoOfTheFourExchanges) {
  const std::string plan = R"("ep": 16, "dispatcher": "by_node")", stack = R"("megatron-core")";
  EXPECT_NEAR(all_to_all_bytes(two_moe_layers(stack, plan + R"(, "fp8_dispatch": true)")) /
                  all_to_all_bytes(two_moe_layers(stack, plan)),
              0.75, 0.01);
}

// Round-robin routing gives a token 8 consecutive experts, which one of 16 ranks holds.
TEST(MoeFrameworks, RoundRobinRoutingSendsFewerCopiesOfAToken) {
  const auto bytes = [](const std::string& stack, const std::string& router) {
    return all_to_all_bytes(two_moe_layers(stack, R"("ep": 16, "dispatcher": "by_node")",
                                           R"(, "expert_load": {"router": ")" + router + "\"}"));
  };
  EXPECT_LT(bytes(R"("megatron-core")", "round_robin"),
            0.5 * bytes(R"("megatron-core")", "balanced"));
  EXPECT_EQ(bytes(R"("torchtitan")", "balanced"), bytes(R"("torchtitan")", "round_robin"));
}

TEST(MoeFrameworks, RecomputedAllToAllsTradeMemoryForTwoMoreExchanges) {
  const std::string plan = R"("ep": 8, "zero_stage": 3, "recompute": "by_operator")";
  const Scenario saves = two_moe_layers(R"("torchtitan")", plan);
  const Scenario repeats =
      two_moe_layers(R"({"like": "torchtitan", "recompute_all_to_all": true})", plan);
  EXPECT_NEAR(all_to_all_bytes(repeats) / all_to_all_bytes(saves), 1.5, 0.01);
  EXPECT_LT(first_stage_of(repeats).peak.total, first_stage_of(saves).peak.total);
}

/// Returns torchtitan with the kernel `experts`.
std::string with_experts(const std::string& experts) {
  return R"({"like": "torchtitan", "experts": ")" + experts + "\"}";
}

TEST(MoeFrameworks, AKernelHasOneRateUnderEveryStackUnlessCostsReplaceIt) {
  const auto rate = [](const std::string& stack) {
    return two_moe_layers(stack, R"("ep": 8)").stack.expert_efficiency;
  };
  EXPECT_EQ(rate(with_experts("transformer_engine")), rate(R"("megatron-core")"));
  EXPECT_EQ(rate(R"({"like": "megatron-core", "experts": "grouped_mm"})"), rate(R"("torchtitan")"));
  EXPECT_EQ(rate(R"({"like": "torchtitan", "costs": {"expert_efficiency": 0.593}})"), 0.593);
}

// A row of 2,048 features goes to its expert and back in each pass, as with plain all-to-alls.
TEST(MoeFrameworks, FusedDispatchSendsEveryRowButWaitsLess) {
  const std::string plan = R"("ep": 8, "zero_stage": 3, "recompute": "none")";
  const Scenario fused = two_moe_layers(with_experts("fused_dispatch"), plan);
  const Scenario plain = two_moe_layers(R"({"like": "torchtitan", "compile_layers": true})", plan);
  EXPECT_EQ(all_to_all_bytes(fused), all_to_all_bytes(plain));
  EXPECT_LT(predict(fused).report.step_time, predict(plain).report.step_time);
}

TEST(MoeFrameworks, FusedDispatchStaysWithinAnNvlinkDomain) {
  const Scenario fused = two_moe_layers(with_experts("fused_dispatch"), R"("ep": 8)");
  Plan wide = fused.plan;
  wide.experts.ranks = 16;
  EXPECT_TRUE(plan_problems(fused, fused.plan).empty());
  EXPECT_EQ(plan_problems(fused, wide).at(0).path, "plan.ep");
  Plan sharded = fused.plan;
  sharded.experts.tensor_ranks = 2;
  EXPECT_TRUE(std::ranges::contains(plan_problems(fused, sharded), "plan.ep", &Problem::path));
}

// Each of 4,096 x 8 rows saves its input, the gate and the value, and their product, in bf16.
TEST(MoeFrameworks, ACapacityPerRankIsSavedWhole) {
  const auto peak = [](const std::string& capacity) {
    const std::string plan = R"("ep": 8, "dispatcher": "by_node", "recompute": "none")" + capacity;
    const Scenario scenario =
        two_moe_layers(R"({"like": "megatron-core", "dispatcher_library": "hybridep"})", plan,
                       R"(, "expert_load": {"router": "balanced"})");
    return static_cast<double>(first_stage_of(scenario).peak.total.value());
  };
  const double rows = 2.0 * 4096 * 8 * (2048 + 3 * 768) * 2;
  EXPECT_NEAR((peak(R"(, "rank_capacity_factor": 1.5)") - peak("")) / rows, 0.5, 0.01);
  // The paged stash packs only quantized tensors.
  EXPECT_EQ(peak(R"(, "rank_capacity_factor": 1.5, "expert_stash_factor": 1.1)"),
            peak(R"(, "rank_capacity_factor": 1.5)"));
}

TEST(MoeFrameworks, OffloadStopsAtItsLimit) {
  const auto peak = [](const std::string& limit) {
    const std::string plan = R"("ep": 8, "recompute": "none", "offload_activations": true)" + limit;
    return first_stage_of(two_moe_layers(R"("megatron-core")", plan)).peak.total;
  };
  const Bytes less_offloaded = peak(R"(, "offload_limit": "1 MiB")") - peak("");
  EXPECT_GT(less_offloaded, Bytes(0));
  EXPECT_EQ(peak(R"(, "offload_limit": "1 TiB")"), peak(""));
}

// The ranks that shard an expert gather each other's tokens too, so a rank does the same work.
TEST(MoeFrameworks, TheAllGatherDispatcherRunsShardedExperts) {
  const std::string stack = R"("megatron-core")", plan = R"("ep": 4, "etp": 2, "dispatcher": )";
  const Scenario gathers = two_moe_layers(stack, plan + R"("all_gather")");
  EXPECT_EQ(all_to_all_bytes(gathers), 0);
  EXPECT_EQ(first_stage_of(gathers).peak.resident_total,
            first_stage_of(two_moe_layers(stack, plan + R"("all_to_all")")).peak.resident_total);
}

TEST(MoeFrameworks, DeepSeekV4HasAnMtpModule) {
  const auto weights = [](const std::string& modules) {
    return first_stage_of(
               parse_scenario(
                   R"({"model": {"like": "deepseek-v4-flash", "mtp_num_layers": )" + modules + R"(},
            "topology": "dgx-b200", "stack": "megatron-core", "plan": {"dp": 8, "ep": 8},
            "training": {"global_batch_size": 8, "seq_len": 4096}})",
                   Library{STEPCAST_SOURCE_DIR}))
        .peak.resident_total;
  };
  // The module is about one more layer, after 43.
  EXPECT_NEAR(weights("1") / weights("0"), 44.0 / 43, 0.005);
}

TEST(MoeFrameworks, AnAllToAllHasBuffersForEveryPeer) {
  // Returns the GB that NCCL holds on a GPU.
  const auto nccl = [](const std::string& plan) {
    Scenario scenario = two_moe_layers(R"("megatron-core")", plan);
    const Bytes with = first_stage_of(scenario).reserved;
    scenario.stack.communicator_memory = Bytes(0);
    return static_cast<double>((with - first_stage_of(scenario).reserved).value()) / 1e9;
  };
  // On 8 H100, the first all-to-all raised the memory outside PyTorch from 1.06 to 4.34 GB
  // (github.com/NVIDIA/nccl/issues/1685).
  const double eight_ranks = nccl(R"("ep": 8)");
  EXPECT_NEAR((eight_ranks - nccl(R"("ep": 1)")) / (4.34 - 1.06), 1, 0.1);
  // DeepEP has a communicator, but no all-to-all of NCCL.
  const double deep_ep = nccl(R"("ep": 8, "dispatcher": "by_node")");
  EXPECT_NEAR((eight_ranks - deep_ep) / (nccl(R"("ep": 2)") - deep_ep), 7, 1e-3);
  // Across nodes, the NICs limit the number of channels.
  EXPECT_LT(nccl(R"("ep": 16)") - deep_ep, (eight_ranks - deep_ep) / 4);
}

// A grouped GEMM has a fixed cost for each expert, so it weighs most where experts have few rows.
TEST(MoeFrameworks, AnExpertWithFewRowsIsLessEfficient) {
  const auto gemm_time = [](const Scenario& scenario) {
    const Report report = predict(scenario).report;
    return std::ranges::find(report.compute, "gemm", &Share::name)->time;
  };
  const auto fixed_cost = [&](int ep, std::int64_t seq_len) {
    Scenario scenario = two_moe_layers(R"("megatron-core")", R"("ep": )" + std::to_string(ep),
                                       R"(, "expert_load": {"router": "balanced"})");
    scenario.training.seq_len = seq_len;
    const Seconds with = gemm_time(scenario);
    scenario.stack.expert_fixed_rows = 0;
    return with - gemm_time(scenario);
  };
  // A rank has the same number of rows with any ep, for 128 / ep experts.
  const Seconds of_16_experts = fixed_cost(8, 4096);
  EXPECT_GT(of_16_experts, Seconds(0));
  EXPECT_NEAR(of_16_experts / fixed_cost(16, 4096), 2, 0.2);
  EXPECT_NEAR(of_16_experts / fixed_cost(8, 16384), 1, 0.1);
}

// Adam has 4 + 8 bytes for a parameter, and Muon 4 + 4 for a matrix.
TEST(MoeFrameworks, SixteenBitStateShrinksTheOptimizer) {
  const auto state = [](const std::string& training) {
    const StageMemory stage =
        first_stage_of(two_moe_layers(R"("megatron-core")", R"("ep": 8)", training));
    return static_cast<double>(
        stage.peak.at_peak[static_cast<std::size_t>(BufferCategory::kOptimizerState)].value());
  };
  EXPECT_NEAR(state(R"(, "master_remainders": true)") / state(""), 10.0 / 12, 1e-3);
  EXPECT_LT(state(R"(, "optimizer": "muon", "master_weights": false)"),
            0.35 * state(R"(, "optimizer": "muon")"));
}

TEST(MoeFrameworks, AVerdictWithinOnePercentIsNotFirm) {
  Scenario scenario = two_moe_layers(R"("megatron-core")", R"("ep": 8, "recompute": "full")");
  scenario.stack.context_memory += Bytes(first_stage_of(scenario).capacity -
                                         first_stage_of(scenario).reserved + Bytes(100 << 20));
  EXPECT_NE(predict(scenario).report.fit, Fit::kDoesNotFit);
  scenario.stack.context_memory += Bytes(std::int64_t{4} << 30);
  EXPECT_EQ(predict(scenario).report.fit, Fit::kDoesNotFit);
}

}  // namespace
}  // namespace stepcast
