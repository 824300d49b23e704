// Checks on seeded mixes that a plan only distributes weights, FLOPs, bytes and samples over its
// ranks, and that the engine's caches do not change a cost.
#include <gtest/gtest.h>

#include "sim/engine/alike_programs.h"
#include "sim/engine/op_costs.h"
#include "sim/predict/hardware.h"
#include "tests/mixes/scenario_mixer.h"
#include "tests/support/environment.h"
#include "tests/support/job_case.h"

namespace stepcast::job_test {
namespace {

using mix_test::json_string;

constexpr int kHidden = 256, kFfn = 512, kVocabulary = 2560, kLayers = 8, kExperts = 16, kTopK = 2;
constexpr int kBatch = 64, kSeqLen = 2048;

std::string json_member(const std::string& key, int value) {
  return json_string(key) + ": " + std::to_string(value);
}

/// A random plan for a small Llama, whose totals follow from arithmetic.
class CountedMix {
 public:
  explicit CountedMix(std::uint64_t seed) : random_(seed) {
    input = {.model = "tiny-llama",
             .layers = kLayers,
             .sizes = json_member("hidden_size", kHidden) + R"(, "num_kv_heads": 4)",
             .stack = one_of({"megatron-core", "megatron-core", "torchtitan", "deepspeed"}),
             .plan = R"("recompute": "none")",
             .batch = kBatch,
             .seq_len = kSeqLen};
    input = input.with_sizes(json_member("ffn_hidden_size", kFfn))
                .with_sizes(json_member("vocab_size", kVocabulary));
    draw_plan();
    if (one_of({false, true})) draw_experts();
    // With sharded gradients, each direction of DualPipe would reduce the embedding separately.
    mtp = one_of({0, 0, copies == 2 && zero_stage > 1 ? 0 : 1});
    if (mtp > 0) input = input.with_sizes(json_member("mtp_num_layers", mtp));
    if (one_of({false, false, true})) input = input.with_training(R"("precision": "fp8")");
  }

  /// Returns the weights outside the experts on the ranks of one replica. Each tensor-parallel rank
  /// has all norms and routers. MTP needs a copy of the embedding on the last
  /// stage, which DualPipe has anyway.
  double dense_weights() const {
    const int layer = 4 * kHidden + 2 * tp + (has_experts ? kExperts * tp : 3 * kFfn);
    const int tables = mtp > 0 && pp > 1 && copies == 1 ? 3 : 2;
    return kHidden *
           ((kLayers + mtp) * layer + tables * kVocabulary + tp + mtp * (2 * kHidden + 3 * tp));
  }
  /// Returns the weights on all ranks if ZeRO shards them from stage `sharded_from` on.
  double weights(int sharded_from) const {
    const double experts = has_experts ? (kLayers + mtp) * kExperts * 3 * kHidden * kFfn : 0;
    if (zero_stage >= sharded_from) return copies * (dense_weights() + experts);
    return copies * dp * cp * (dense_weights() + experts * tp / (ep * etp));
  }
  /// Returns 6 FLOPs for each token and each matrix element that the token is multiplied with.
  double flops() const {
    const int layer = 4 * kHidden + (has_experts ? kExperts + kTopK * 3 * kFfn : 3 * kFfn);
    return 6.0 * kBatch * kSeqLen * kHidden *
           ((kLayers + mtp) * layer + (1 + mtp) * kVocabulary + mtp * 2 * kHidden);
  }

  JobCase input;
  int tp = 1, pp = 1, cp = 1, dp = 1, ep = 1, etp = 1, zero_stage = 0, micro_batch_size = 1,
      mtp = 0;
  int copies = 1;  ///< DualPipe holds the model twice.
  bool has_experts = false;

 private:
  template <typename Value>
  Value one_of(std::initializer_list<Value> values) {
    return values.begin()[random_.next() % values.size()];
  }
  int draw_field(const std::string& key, std::initializer_list<int> values) {
    const int value = one_of(values);
    input = input.with_plan(json_member(key, value));
    return value;
  }
  void draw_plan() {
    tp = draw_field("tp", {1, 2});
    pp = draw_field("pp", {1, 2, 4});
    cp = draw_field("cp", {1, 1, 2});
    dp = draw_field("dp", {2, 4});
    // DeepSpeed's bf16 optimizer for pipelines is always sharded.
    zero_stage =
        draw_field("zero_stage", {input.stack == "deepspeed" && pp > 1 ? 1 : 0, 1, 1, 2, 3});
    micro_batch_size = draw_field("micro_batch_size", {1, 2});
    if (tp > 1) input = input.with_plan(R"("sequence_parallel": true)");
    if (zero_stage > 1) input = input.with_plan(R"("defer_grad_sync": false)");
    if (pp == 1) return;
    const std::string schedule = one_of({"one_f_one_b", "interleaved", "dualpipe"});
    input = input.with_plan(R"("schedule": )" + json_string(schedule));
    if (schedule == "interleaved") input = input.with_plan(R"("virtual_stages": 2)");
    if (schedule == "dualpipe") copies = 2;
  }
  void draw_experts() {
    has_experts = true;
    input = input.with_sizes(json_member("num_experts", kExperts))
                .with_sizes(json_member("num_experts_per_tok", kTopK));
    ep = draw_field("ep", {1, 2, dp});
    etp = draw_field("etp", {1, tp});
    if (ep > 1 && etp == 1)
      input = input.with_plan(R"("dispatcher": )" +
                              json_string(one_of({"all_to_all", "all_gather", "by_node"})));
    input = input.with_training(
        one_of({R"("expert_load": {"router": "balanced"})",
                R"("expert_load": {"router": "trained"})", R"("expert_load": {"skew": 1})"}));
  }

  RandomDraws random_;
};

/// Calls `check(seed)` for `usual` seeds. Up to half of the draws may be rejected.
template <typename Check>
void for_each_seed(std::uint64_t usual, const Check& check) {
  const std::uint64_t draws = from_environment("STEPCAST_MIXES", usual);
  std::uint64_t accepted = 0;
  for (std::uint64_t i = 0; i < draws; ++i) {
    const std::uint64_t seed = from_environment("STEPCAST_MIX_SEED", 1) + i;
    try {
      check(seed);
      ++accepted;
    } catch (const Error& error) {
      EXPECT_NE(error.kind(), ErrorKind::kInternal) << "seed " << seed << ": " << error.what();
    }
  }
  EXPECT_GE(accepted, draws / 2) << "Rejected draws test little.";
}

void for_each_mix(void (*check)(const CountedMix&, const Job&)) {
  for_each_seed(48, [&](std::uint64_t seed) {
    const CountedMix mix(seed);
    SCOPED_TRACE(mix.input.text());
    check(mix, write_programs(mix.input.scenario()));
  });
}

/// Calls `check` for mixes of all models and fields.
void for_each_wide_mix(void (*check)(const Scenario&, const Job&)) {
  mix_test::ScenarioMixer mixer(from_environment("STEPCAST_MIX_SEED", 1));
  for_each_seed(30, [&](std::uint64_t) {
    mixer.draw();
    SCOPED_TRACE(mixer.text());
    const Scenario scenario = parse_scenario(mixer.text(), Library{STEPCAST_SOURCE_DIR});
    check(scenario, write_programs(scenario));
  });
}

double held_weights(const Job& job) {
  return sum_over_ranks(job, [](const Program& program) {
    double sum = 0;
    for (const Buffer& buffer : program.buffers)
      if (buffer.resident && buffer.name.ends_with(".parameters"))
        sum += buffer.size / Bytes(size_of(buffer.dtype));
    return sum;
  });
}

double updated_weights(const Job& job) {
  return sum_of_ops<Compute>(job, [](const Compute& op) {
    return op.kernel.kind == KernelKind::kAdam ? op.kernel.dims[0] : 0;
  });
}

double reduced_elements(const Job& job, std::string_view group) {
  return sum_over_ranks(job, [&](const Program& program) {
    return sum_of_ops<Collective>(program, [&](const Collective& op) {
      return is_over(program, op, group) && op.kind != CollectiveKind::kAllGather
                 ? op.size / Bytes(size_of(op.dtype))
                 : 0;
    });
  });
}

TEST(Conservation, EachWeightIsHeldAndUpdatedOncePerCopy) {
  for_each_mix([](const CountedMix& mix, const Job& job) {
    EXPECT_NEAR(held_weights(job) / mix.weights(3), 1, 0.001);
    EXPECT_NEAR(updated_weights(job) / mix.weights(1), 1, 0.001);
  });
}

// An uneven load rounds each expert's 128 or more rows up.
TEST(Conservation, GemmFlopsAreThoseOfOneGpu) {
  for_each_mix([](const CountedMix& mix, const Job& job) {
    JobCase alone = mix.input;
    alone.plan = R"("dp": 1, "recompute": "none")";
    const double tolerance = mix.has_experts ? 0.008 : 1e-9;
    EXPECT_NEAR(gemm_flops(write_programs(alone.scenario())) / mix.flops(), 1, tolerance);
    EXPECT_NEAR(gemm_flops(job) / mix.flops(), 1, tolerance);
  });
}

TEST(Conservation, EachTokenGetsItsLogitsOnce) {
  for_each_mix([](const CountedMix& mix, const Job& job) {
    const double rows = sum_of_ops<Compute>(job, [&](const Compute& op) {
      const bool is_head =
          op.kernel.kind == KernelKind::kGemmForward && op.kernel.dims[1] == kVocabulary / mix.tp;
      return is_head ? op.kernel.dims[0] : 0;
    });
    EXPECT_EQ(rows, kBatch * kSeqLen * mix.tp * (1 + mix.mtp));
  });
}

// ZeRO-2 and ZeRO-3 reduce in each microbatch. DualPipe's copies exchange only what they update.
TEST(Conservation, EachGradientIsReducedOncePerStepOrMicrobatch) {
  for_each_mix([](const CountedMix& mix, const Job& job) {
    const int times = mix.zero_stage > 1 ? kBatch / (mix.dp * mix.micro_batch_size) : mix.copies;
    // Experts need no reduction if only one rank has each.
    const bool shares_experts = mix.ep * mix.etp < mix.tp * mix.cp * mix.dp;
    const double gradients =
        shares_experts ? mix.weights(4) / mix.copies : mix.dp * mix.cp * mix.dense_weights();
    EXPECT_NEAR((reduced_elements(job, "data") + reduced_elements(job, "experts.data")) /
                    (times * gradients),
                1, 0.001);
    EXPECT_NEAR(reduced_elements(job, "copies") / mix.weights(1), mix.copies - 1, 0.001);
  });
}

TEST(Conservation, WorkIsLinearInTheLayers) {
  for_each_mix([](const CountedMix& mix, const Job& job) {
    const auto work_of = [](const Job& of) {
      return std::array{
          held_weights(of), updated_weights(of),
          sum_of_ops<Compute>(of, [](const Compute& op) { return flops_of(op.kernel).value(); }),
          sum_of_ops<Collective>(of, [](const Collective& op) { return op.size.value(); })};
    };
    const auto work_with = [&](int layers) {
      JobCase deeper = mix.input;
      deeper.layers = layers;
      return work_of(write_programs(deeper.scenario()));
    };
    const auto one = work_of(job), two = work_with(2 * kLayers), three = work_with(3 * kLayers);
    for (std::size_t i = 0; i < one.size(); ++i)
      EXPECT_NEAR((three[i] - two[i]) / (two[i] - one[i]), 1, 0.001) << "figure " << i;
  });
}

void expect_sends_to_be_received(const Job& job) {
  const auto size = [](const auto& op) { return op.size.value(); };
  EXPECT_EQ(sum_of_ops<Send>(job, size), sum_of_ops<Recv>(job, size));
}

TEST(Conservation, AllSentBytesAreReceived) {
  for_each_mix([](const CountedMix&, const Job& job) { expect_sends_to_be_received(job); });
  for_each_wide_mix([](const Scenario&, const Job& job) { expect_sends_to_be_received(job); });
}

/// Returns what the engine reads about an op: its CPU time, its GPU time and its transfer.
auto timing_of(const JobOps& ops, const OpCost& cost) {
  return std::tuple(cost.issue, cost.duration, cost.memory_bound,
                    cost.transfer == kNone ? TransferKey() : ops.transfers()[cost.transfer]);
}

/// Compares the cost of each op with its cost in a program that has no other op.
void expect_uncached_costs(const Scenario& scenario, const Job& job) {
  const CostModel model = cost_models(scenario).front();
  const JobOps ops(job.programs, first_alike(job));
  const OpCosts costs = cost_ops(ops, model);
  Job single;
  Op& only = single.programs.emplace_back().blocks.emplace_back().ops.emplace_back();
  for (std::uint32_t p = 0; p < job.programs.size(); ++p) {
    const ProgramCosts cached(costs.distinct, ops.of_program(p));
    const std::vector<Block>& blocks = job.programs[p].blocks;
    for (BlockId b = 0; b < blocks.size(); ++b)
      for (std::uint32_t i = 0; i < blocks[b].ops.size(); ++i) {
        only = blocks[b].ops[i];
        const JobOps alone(single);
        ASSERT_EQ(timing_of(ops, cached.at(b, i)),
                  timing_of(alone, cost_ops(alone, model).distinct.front()))
            << job.programs[p].name << ", " << blocks[b].name << ", op " << i;
      }
  }
}

TEST(CachedCosts, EqualUncachedOnes) { for_each_wide_mix(expect_uncached_costs); }

// FSDP2 fetches weights from pinned memory, and copies as many bytes of gradients to pageable
// memory.
TEST(CachedCosts, DistinguishPageableFromPinnedCopies) {
  const JobCase input{.stack = "torchtitan",
                      .plan = R"("dp": 8, "zero_stage": 3, "offload": "weights")"};
  const Job job = input.job();
  ASSERT_GT(sum_of_ops<HostCopy>(job, [](const HostCopy& op) { return op.pageable ? 1 : 0; }), 0);
  expect_uncached_costs(input.scenario(), job);
}

TEST(CachedCosts, AreNotSharedByProgramsThatDifferInOneFlag) {
  Job job;
  const auto add = [&](const What& what) {
    job.programs.emplace_back().blocks.emplace_back().ops.emplace_back().what = what;
  };
  for (const bool pageable : {false, true, true})
    add(HostCopy{.from = {}, .to = {}, .size = Bytes(1 << 20), .pageable = pageable});
  for (const bool by_node : {false, true, true})
    add(Collective{.kind = CollectiveKind::kAllToAll, .size = Bytes(1 << 20), .by_node = by_node});
  EXPECT_EQ(first_alike(job), (std::vector<std::uint32_t>{0, 1, 1, 3, 4, 4}));
}

}  // namespace
}  // namespace stepcast::job_test
