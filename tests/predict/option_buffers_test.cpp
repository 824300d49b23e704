// An option holds, saves and sends what it does in its framework. Unless a test names another
// model, it has four layers of Llama 3 8B and microbatches of 1,024 tokens.
#include <gtest/gtest.h>

#include "sim/lowering/forward_only.h"
#include "sim/plan/listed_schedule.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/facts.h"
#include "sim/predict/hardware.h"
#include "sim/stepcast.h"
#include "tests/lowering/job_support.h"
#include "tests/support/job_case.h"

namespace stepcast::job_test {
namespace {

using enum BufferCategory;
using enum CollectiveKind;

constexpr double kTokens = 1024, kHidden = 4096, kFfn = 14336, kVocabulary = 128256;
constexpr double kLayer = kHidden * (2 * kHidden + 2 * 1024 + 3 * kFfn);  ///< without its norms
constexpr double kWeights = 4 * kLayer + 2 * kVocabulary * kHidden + 9 * kHidden;
constexpr const char* kInFp8 = R"("precision": "fp8")";
constexpr const char* kRing = R"("tp_overlap": "ring")";
constexpr const char* kTp2 = R"("dp": 4, "tp": 2, "sequence_parallel": true, "zero_stage": 1)";
constexpr const char* kZero3 = R"("dp": 8, "zero_stage": 3)";
constexpr const char* kEp8 = R"("dp": 8, "ep": 8, "zero_stage": 1)";

JobCase under_deepspeed(const std::string& plan) {
  return {.stack = "transformers", .switches = R"("sharding": "deepspeed")", .plan = plan};
}

JobCase recomputing(const JobCase& input, const std::string& what) {
  return input.with_plan(R"("recompute": ")" + what + "\"");
}

double resident_bytes(const JobCase& input, BufferCategory category) {
  return lowering_test::resident(input.job().programs.front(), category);
}

/// Returns the bytes of `category` that one microbatch saves for its backward pass.
double saved_bytes(const JobCase& input, BufferCategory category = kActivations) {
  return lowering_test::left_by(input.job().programs.front(), "forward.chunk0", category);
}

double peak_bytes(const JobCase& input) { return input.memory().peak.total.value(); }

double library_bytes(const JobCase& input) {
  return input.job().programs.front().library_buffers.value();
}

Scenario published_run(const std::string& name) {
  return load_scenario(STEPCAST_SOURCE_DIR "/tests/validation/runs/" + name + ".json",
                       Library{STEPCAST_SOURCE_DIR});
}

// Transformer Engine's Linear caches an FP8 weight and its transpose, except under FSDP2.
TEST(OptionBuffers, MegatronFsdpCachesUnshardedFp8Weights) {
  const JobCase bf16{.plan = kZero3}, fp8 = bf16.with_training(kInFp8);
  const double sharded = resident_bytes(bf16, kParameters);
  EXPECT_NEAR((resident_bytes(fp8, kParameters) - sharded) / (4 * kLayer), 2, 0.01);
  EXPECT_LE(resident_bytes(fp8.with_training(R"("low_precision_gather": true)"), kParameters),
            sharded);
}

// A layer has 2.2e8 weights. A queue of 1e9 gradients therefore has five layers in fp32, and a
// prefetch of 5e8 weights three in bf16. The running layer has both.
TEST(OptionBuffers, MegatronFsdpQueuesGradientsAndPrefetchesByElements) {
  const JobCase input{.layers = 12, .sizes = R"("vocab_size": 128)", .plan = kZero3, .seq_len = 16};
  const PeakMemory peak = input.memory().peak;
  EXPECT_NEAR((peak.total - peak.resident_total).value() / kLayer, 6 * 4 + 4 * 2, 0.5);
}

// Megatron-FSDP's units are all TransformerLayers, so each pass of the 8 microbatches gathers the
// MTP layer. The module's projection and three norms are gathered once, with the root.
TEST(OptionBuffers, MegatronFsdpReshardsMtpLayers) {
  const JobCase plain{.sizes = R"("tied_embeddings": true)", .plan = kZero3};
  EXPECT_EQ(sent_bytes(plain.with_sizes(R"("mtp_num_layers": 1)").job(), kAllGather, "data") -
                sent_bytes(plain.job(), kAllGather, "data"),
            2 * (16 * (kLayer + 2 * kHidden) + 2 * kHidden * kHidden + 3 * kHidden));
}

// LayerWiseDistributedOptimizer splits no matrix between the shards of a bucket.
TEST(OptionBuffers, MegatronsMuonOnlyScattersAndGathers) {
  const JobCase input{.training = R"("optimizer": "muon", "loss": "fused")"};
  const Job job = input.job();
  EXPECT_EQ(sent_bytes(job, kReduceScatter, "data"), 4 * kWeights);
  EXPECT_EQ(sent_bytes(job, kAllGather, "data"), 2 * kWeights);
  EXPECT_EQ(sent_bytes(job, kAllToAll, "data"), 0);
  EXPECT_EQ(build_programs(input.scenario()).programs.front().timing_only, "");
}

// Olmo2RMSNorm multiplies by its weight before it casts, so autograd saves 2 more bytes per
// element. A layer has four norms, and the head one.
TEST(OptionBuffers, OlmosNormsSaveFp32Rows) {
  const JobCase olmo{
      .model = "olmo2-7b", .stack = "transformers", .switches = R"("sharding": "deepspeed")"};
  EXPECT_EQ(saved_bytes(olmo) - saved_bytes(olmo.with_sizes(R"("fp32_norm": false)")),
            2 * (4 * 4 + 1) * kTokens * kHidden);
}

// initialize_ub() allocates 12 buffers of tokens x hidden. With FP8, the 8 of all-gathers hold
// bytes.
TEST(OptionBuffers, RingOverlapAllocatesUserbuffers) {
  const JobCase bulk{.plan = kTp2}, ring = bulk.with_plan(kRing);
  const auto outside_allocator = [](const JobCase& input) {
    const StageMemory memory = input.memory();
    return (memory.reserved - memory.held).value();
  };
  EXPECT_EQ(outside_allocator(ring) - outside_allocator(bulk), 12 * 2 * kTokens * kHidden);
  EXPECT_EQ(library_bytes(ring.with_training(kInFp8)), (8 + 4 * 2) * kTokens * kHidden);
}

// get_nvl_buffer_size_hint() counts 256 rows for each of 10 channels and 8 peers.
TEST(OptionBuffers, DeepEpQueuesGrowWithTheWidthButNotWithTheTokens) {
  const JobCase nccl{.model = "qwen3-30b-a3b", .plan = kEp8};
  const JobCase deep_ep = nccl.with_plan(R"("dispatcher": "by_node")");
  EXPECT_EQ(library_bytes(nccl), 0);
  EXPECT_EQ(library_bytes(deep_ep.with_plan(R"("micro_batch_size": 2)")), library_bytes(deep_ep));
  EXPECT_EQ(library_bytes(deep_ep.with_sizes(R"("hidden_size": 4096)")) - library_bytes(deep_ep),
            256 * 10 * 8 * 2 * (4096 - 2048));
}

// Each rank has space for the bf16 tokens of all 16 ranks, and a little for their routing weights.
TEST(OptionBuffers, HybridEpHasRoomForAllTokens) {
  const JobCase input{.model = "deepseek-v3",
                      .plan = R"("dp": 16, "ep": 16, "dispatcher": "by_node")",
                      .topology = "gb300-nvl72"};
  EXPECT_NEAR(library_bytes(input) / (16 * kTokens * 7168 * 2), 1.05, 0.05);
}

TEST(OptionBuffers, RingOverlapGainsNothingWithLatentAttention) {
  const JobCase bulk{.model = "deepseek-v2-lite", .plan = kTp2}, ring = bulk.with_plan(kRing);
  EXPECT_EQ(predict_step_time(ring.scenario(), ring.job()),
            predict_step_time(bulk.scenario(), bulk.job()));
}

// Megatron-Core fuses gpt-oss's activation, but not a SwiGLU with biases. Each of a token's four
// experts then saves 6 widths of 2,880, where gpt-oss's were recorded with 5.
TEST(OptionBuffers, UnfusedExpertsSaveSixWidths) {
  const JobCase fused{.model = "gpt-oss-20b", .plan = kEp8};
  const double more =
      saved_bytes(fused.with_sizes(R"("attention_sinks": false)")) - saved_bytes(fused);
  EXPECT_NEAR(more / (4 * kTokens * 4 * 2880 * 2), 6 - 5, 0.01);
}

// The loss holds the logits in bf16 and one fp32 copy. The native fused one has a second copy.
TEST(OptionBuffers, MegatronsPlainLossNeedsSixBytesPerLogit) {
  const JobCase input{.model = "tiny-llama", .sizes = R"("vocab_size": 128256)", .seq_len = 8192};
  const PeakMemory peak = input.memory().peak;
  EXPECT_NEAR((peak.total - peak.resident_total).value() / (8192 * kVocabulary), 6, 0.2);
  const double fused = peak_bytes(input.with_training(R"("loss": "fused")"));
  EXPECT_NEAR((fused - peak.total.value()) / (8192 * kVocabulary), 4, 0.05);
}

// Only latent attention and MoE blocks have a norm outside Transformer Engine's linear modules.
TEST(OptionBuffers, RecomputingNormsFreesOnlySeparateNorms) {
  const auto freed = [](const JobCase& input) {
    return saved_bytes(input) - saved_bytes(recomputing(input, "layernorm"));
  };
  EXPECT_EQ(freed({}), 0);
  EXPECT_EQ(freed({.model = "qwen3-30b-a3b"}), 4 * kTokens * 2048 * 2);
  const Scenario dense = JobCase().scenario();
  EXPECT_EQ(with_cheap_recompute(dense, dense.plan).recompute, Recompute::kNone);
}

// The one dense layer of this model saves its norm's output and three widths of 10,944.
TEST(OptionBuffers, RecomputingDenseMlpsSkipsMoeLayers) {
  const JobCase input{.model = "deepseek-v2-lite"};
  EXPECT_EQ(saved_bytes(input) - saved_bytes(recomputing(input, "dense_mlp")),
            kTokens * (2048 + 3 * 10944) * 2);
}

// A step has eight microbatches, each with bf16 gradients.
TEST(OptionBuffers, DeepspeedZero2AllReducesItsBuckets) {
  const JobCase input = under_deepspeed(R"("dp": 8, "zero_stage": 2)");
  const JobCase to_owners =
      input.with_switches(R"("traits": {"multi_rank_bucket_allreduce": false})");
  EXPECT_NEAR(sent_bytes(input.job(), kAllReduce, "data") / kWeights, 8 * 2, 0.01);
  EXPECT_NEAR(sent_bytes(to_owners.job(), kReduceScatter, "data") / kWeights, 8 * 2, 0.01);
}

// DeepSpeed invalidates the secondary partition only in _post_step().
TEST(OptionBuffers, SecondaryPartitionGathersAcrossNodesOncePerStep) {
  const JobCase input = under_deepspeed(R"("dp": 16, "zero_stage": 3, "secondary_group": 8)");
  EXPECT_NEAR(sent_bytes(input.job(), kAllGather, "data") / kWeights, 2, 0.01);
}

// One of eight ranks gets three times the mean load.
const JobCase kBalanced{.model = "mixtral-8x7b", .plan = kEp8, .seq_len = 4096};
const JobCase kUneven =
    kBalanced.with_training(R"("expert_load": {"tokens": [21, 5, 5, 5, 5, 5, 5, 5]})");

TEST(OptionBuffers, UnevenExpertsAddTimeButNoWork) {
  const Report even = predict(kBalanced.scenario()).report,
               uneven = predict(kUneven.scenario()).report;
  const double slowdown = uneven.step_time / even.step_time;
  EXPECT_GT(slowdown, 1.5);
  EXPECT_NEAR(slowdown * uneven.hardware_flops_utilization / even.hardware_flops_utilization, 1,
              0.01);
  EXPECT_NEAR(uneven.devices.front().compute / even.devices.front().compute, 1, 0.1);
  EXPECT_LT(uneven.average_power, even.average_power);
}

TEST(OptionBuffers, PaddingToTheLargestExpertMultipliesTheWorkOfAll) {
  const double of_experts = 6.0 * 64 * 4096 * 4 * 2 * 3 * kHidden * kFfn;  // 4 layers, top-2
  const Job padded = kUneven.with_switches(R"("pad_to_largest_expert": true)").job();
  EXPECT_NEAR((gemm_flops(padded) - gemm_flops(kBalanced.job())) / of_experts, 3 - 1, 0.01);
}

// A node needs 16 s for all 64 samples. Each plan has four nodes.
TEST(OptionBuffers, OnlyNodesWithAFirstStageLoadSamples) {
  for (const auto& [plan, loaders] : {std::pair(R"("tp": 8, "pp": 4, "dp": 1)", 1),
                                      {R"("tp": 8, "pp": 2, "dp": 2)", 2},
                                      {R"("tp": 8, "pp": 4, "dp": 1, "schedule": "dualpipe")", 2},
                                      {R"("dp": 32)", 4}}) {
    Scenario scenario = JobCase{.plan = plan}.scenario();
    scenario.loader_samples_per_s = 4;
    EXPECT_DOUBLE_EQ(predict(scenario).report.loader_time.value(), 16.0 / loaders) << plan;
  }
}

// The module has a layer and a projection from two hidden states. Recomputation adds a fourth GEMM.
TEST(OptionBuffers, MultiTokenPredictionIsRecomputedAndInFp8) {
  for (const auto& [recompute, gemms] : {std::pair("none", 3), {"full", 4}}) {
    const JobCase plain = recomputing({.training = kInFp8}, recompute);
    const double added = gemm_flops(plain.with_sizes(R"("mtp_num_layers": 1)").job(), Dtype::kFp8) -
                         gemm_flops(plain.job(), Dtype::kFp8);
    EXPECT_NEAR(added / (2 * 64 * kTokens * (kLayer + 2 * kHidden * kHidden)), gemms, 0.01);
  }
}

// PCIe 4.0 has 31.5 GB/s, of which nvbandwidth measures about 26.
TEST(OptionBuffers, HostCopiesRunBelowTheRawBandwidth) {
  const CostModel costs = cost_models(JobCase{.topology = "a100-40g-8x200"}.scenario()).front();
  const Bytes size(1'000'000'000);
  EXPECT_LT(size / costs.host_copy(size).time, BytesPerSec(28e9));
  EXPECT_GT(costs.host_copy(size, true).time, costs.host_copy(size).time);
}

TEST(OptionBuffers, DualPipeExchangesOnlyTheReducedShard) {
  const Job job = JobCase().with_plan(R"("pp": 2, "schedule": "dualpipe")").job();
  EXPECT_NEAR(sent_bytes(job, kAllReduce, "copies") / (4 * kWeights / 8), 1, 0.001);
}

TEST(OptionBuffers, RecipesThatRanAreNotRejected) {
  for (const char* name : {"experts-bridge-26.08/qwen3-30b", "scale-your-amd/dsv2lite-ep2",
                           "scale-your-amd/dsv2lite-ep4", "scale-your-amd/dsv2lite-ep8"})
    EXPECT_NE(predict_memory(published_run(name)).fit, Fit::kDoesNotFit) << name;
}

// This run's linear layers saved 12 GiB of gathered weights, and it ran out of memory.
TEST(OptionBuffers, PlainLinearLayersSaveTheirGatheredWeights) {
  Scenario scenario = published_run("gdgpt/zero3-1024");
  for (const bool is_efficient : {true, false}) {
    scenario.traits.memory_efficient_linear = is_efficient;
    EXPECT_EQ(predict_memory(scenario).fit == Fit::kFits, is_efficient);
  }
}

// torchao measures 255 us for pruning, and 126 us for a copy (pytorch/ao, pull request 184).
TEST(OptionBuffers, PruningTakesAboutTwiceAsLongAsACopy) {
  const CostModel costs = cost_models(JobCase{.topology = "dgx-a100-80g"}.scenario()).front();
  const Kernel prune{.kind = KernelKind::kPruneSparse, .dtype = Dtype::kBf16, .dims = {8192, 8192}};
  const Kernel copy{.kind = KernelKind::kCopy, .dtype = Dtype::kBf16, .dims = {8192 * 8192}};
  EXPECT_NEAR(costs.kernel(prune).time / costs.kernel(copy).time, 2, 0.7);
}

// Link loads are rounded down by at most 2 %.
TEST(OptionBuffers, UnevenServersAreNoFasterThanEvenOnes) {
  const auto step_with = [](const std::string& shares) {
    const JobCase input{
        .model = "gpt2-small",
        .layers = 12,
        .stack = "pytorch",
        .plan = R"("dp": 64, "sites": 8, "micro_batch_size": 8, "overlap_grad_reduce": true,
            "bucket_size": "4096 kB", "servers": {"count": 5, "wait": false, "shares": ")" +
                shares + "\"}",
        .training = R"("precision": "fp16", "optimizer": "sgd")",
        .batch = 512,
        .topology = "v100-8x64-10gbe"};
    return predict_step_time(input.scenario(), input.job());
  };
  EXPECT_GE(step_with("hashed") / step_with("even"), 0.98);
}

// Each of the 16 microbatches gathers its bf16 logits.
TEST(OptionBuffers, WithoutLossParallelEachRankHasAllLogits) {
  const JobCase sharded{.stack = "torchtitan", .plan = kTp2};
  const JobCase gathered = sharded.with_switches(R"("loss_parallel": false)");
  EXPECT_EQ(sent_bytes(gathered.job(), kAllGather, "tensor") -
                sent_bytes(sharded.job(), kAllGather, "tensor"),
            16 * kTokens * kVocabulary * 2);
  EXPECT_GE(saved_bytes(gathered, kLoss) - saved_bytes(sharded, kLoss), kTokens * kVocabulary);
}

// Adam has two moments of 4 bytes, and Muon one. 8-bit Adam has two of 1 byte, and a remainder.
TEST(OptionBuffers, ACheckpointHasTheMomentsOfEveryOptimizer) {
  const auto per_weight = [](const std::string& optimizer) {
    const JobCase input{.training = R"("optimizer": ")" + optimizer + "\""};
    return workload_facts(input.scenario()).checkpoint_bytes / kWeights;
  };
  EXPECT_EQ(per_weight("adam"), 2 + 4 + 8);
  EXPECT_EQ(per_weight("muon"), 2 + 4 + 4);
  EXPECT_EQ(per_weight("adam_8bit"), 2 + 2 + 2);
}

// Both moments and a remainder have 2 bytes each. With current scaling, the precision-aware
// optimizer has a master copy of 4 bytes (OptimizerConfig.__post_init__).
TEST(OptionBuffers, HalfMomentsImplyRemaindersWhereMegatronHasThem) {
  const auto per_weight = [](const JobCase& input) {
    return resident_bytes(input, kOptimizerState) / (kWeights / 8);
  };
  const JobCase half{.training = R"("moment_dtype": "bf16")"};
  EXPECT_NEAR(per_weight(half), 6, 0.01);
  EXPECT_EQ(workload_facts(half.scenario()).checkpoint_bytes, (2 + 6) * kWeights);
  // FP8 moments have a byte each, and a few scales.
  EXPECT_NEAR(per_weight({.training = R"("optimizer": "adam_8bit")"}), 4, 0.05);
  EXPECT_NEAR(per_weight(half.with_training(R"("precision": "fp8", "fp8_recipe": "current")")), 8,
              0.01);
  EXPECT_NEAR(per_weight(half.with_switches(R"("traits": {"half_moments_use_remainders": false})")),
              8, 0.01);
}

TEST(OptionBuffers, RingAttentionSavesNoMoreThanASequenceOfItsOwnLength) {
  const JobCase ring{.plan = R"("dp": 4, "cp": 2, "cp_exchange": "ring")", .seq_len = 2048};
  EXPECT_NEAR((saved_bytes(ring) - saved_bytes({})) / (4 * kTokens * 2 * 1024 * 2), 0, 0.05);
}

// Each of the three MoE layers saves all tokens, beside the shard that its router saves.
TEST(OptionBuffers, OverlappedSharedExpertsSaveTheirGatheredInput) {
  const JobCase plain = JobCase{.model = "deepseek-v2-lite", .plan = kTp2}.with_plan(R"("ep": 4)");
  EXPECT_EQ(saved_bytes(plain.with_plan(R"("shared_expert_overlap": true)")) - saved_bytes(plain),
            3 * kTokens * 2048 * 2);
}

// HybridDeviceOptimizer holds two moments, and pins fp32 weights and gradients.
TEST(OptionBuffers, MegatronsCpuOptimizerHoldsSixteenBytesPerWeight) {
  const HostParts host = JobCase().with_plan(R"("offload": "optimizer")").memory().host_parts;
  EXPECT_NEAR(host.tensors.value() / (kWeights / 8), 16, 0.01);
  EXPECT_GT(host.pinned_rounding, Bytes(0));
}

bool names_setting(const JobCase& input, const std::string& path) {
  return std::ranges::any_of(predict_memory(input.scenario()).notes, [&](const Note& note) {
    return note.code == "setting_decides_fit" && note.text.find(path) != std::string::npos;
  });
}

// The unsharded gradients of 160 layers take at least 65 GiB.
TEST(DecidingSettings, IncludeAnUnsetDeferGradSync) {
  for (const std::string defers : {"false", "true"}) {
    JobCase input{.layers = 160,
                  .stack = "pytorch",
                  .switches = R"("traits": {"defer_grad_sync": )" + defers + "}",
                  .plan = R"("dp": 32, "zero_stage": 3, "recompute": "full")"};
    EXPECT_TRUE(names_setting(input, "plan.defer_grad_sync")) << defers;
    EXPECT_FALSE(
        names_setting(input.with_plan(R"("defer_grad_sync": )" + defers), "plan.defer_grad_sync"));
    input.layers = 4;
    EXPECT_FALSE(names_setting(input, "plan.defer_grad_sync")) << defers;
  }
}

// 1.41e10 weights take 81 GiB with fp32 gradients, and 55 GiB with bf16 gradients.
TEST(DecidingSettings, IncludeAnUnsetGradientDtype) {
  const JobCase input{.layers = 60, .plan = R"("dp": 64, "zero_stage": 1, "recompute": "full")"};
  EXPECT_TRUE(names_setting(input, "training.gradient_dtype"));
  EXPECT_FALSE(
      names_setting(input.with_training(R"("gradient_dtype": "fp32")"), "training.gradient_dtype"));
}

// The FP8 copies of Llama 3 70B take 127 GiB.
TEST(DecidingSettings, IncludeTheCacheOfFp8Weights) {
  const JobCase input{.model = "llama3-70b",
                      .layers = 80,
                      .plan = R"("dp": 64, "zero_stage": 3, "recompute": "full")",
                      .training = kInFp8};
  EXPECT_TRUE(names_setting(input, "training.low_precision_gather"));
}

// With static buffers, the last stage has one for the input of each of 128 further microbatches.
TEST(OptionBuffers, OnlyOlderPytorchKeepsReceiveBuffersForAllMicrobatches) {
  const auto peak_with = [](int batch, const std::string& is_static) {
    const JobCase input{
        .stack = "torchtitan", .plan = R"("dp": 4, "pp": 2, "zero_stage": 3)", .batch = batch};
    const JobCase job = input.with_switches(R"("static_receive_buffers": )" + is_static);
    return predict_memory(job.scenario()).memory.back().peak.total.value();
  };
  const double buffers = 128.0 * kTokens * 4096 * 2;
  EXPECT_NEAR((peak_with(4 * 256, "true") - peak_with(4 * 128, "true")) / buffers, 1, 0.01);
  EXPECT_NEAR((peak_with(4 * 256, "false") - peak_with(4 * 128, "false")) / buffers, 0, 0.01);
}

// A pass over 16 microbatches and 4 layers routes each bf16 token to 2 experts.
constexpr double kRoutedBytes = 16 * 4 * kTokens * 2 * kHidden * 2;

Job with_sharded_experts(const std::string& stack) {
  return JobCase{.model = "mixtral-8x7b", .stack = stack, .plan = kTp2}
      .with_plan(R"("ep": 4, "etp": 2)")
      .job();
}

// Both passes dispatch and combine. A rank of Megatron sends only its half of the tokens.
TEST(OptionBuffers, TorchtitansExpertShardsEachDispatchAllTokens) {
  EXPECT_EQ(sent_bytes(with_sharded_experts("torchtitan"), kAllToAll, "experts"), 4 * kRoutedBytes);
  EXPECT_EQ(sent_bytes(with_sharded_experts("megatron-core"), kAllToAll, "experts"),
            2 * kRoutedBytes);
}

// Both passes all-gather the experts' inputs, and their outputs as half of an all-reduce.
TEST(OptionBuffers, DeepspeedReplicatesTheOutputsOfExpertShards) {
  EXPECT_EQ(sent_bytes(with_sharded_experts("deepspeed"), kAllGather, "experts.tensor"),
            4 * kRoutedBytes);
}

// Each of 32 microbatches and 4 layers has 2 x 1,024 keys and values per token. Both passes gather
// them in bf16, and each of four ring steps sends a quarter of their gradients in fp32.
TEST(OptionBuffers, PytorchGathersKeysButCirculatesTheirGradients) {
  const Job job =
      JobCase{.stack = "torchtitan",
              .plan = R"("dp": 2, "cp": 4, "cp_exchange": "all_gather", "zero_stage": 3)"}
          .job();
  const double elements = 32 * 4 * kTokens * 2 * 1024;
  EXPECT_EQ(sent_bytes(job, kAllGather, "context"), 2 * 2 * elements);
  EXPECT_EQ(sent_bytes(job, kSendRecv, "context"), 4 * elements);
  EXPECT_EQ(sent_bytes(job, kReduceScatter, "context"), 0);
}

// With two microbatches, the first rank visits its virtual stages in the order 0 1 2 3 3 2 1 0.
// Stage 3 displaces stage 0, whose embedding and two layers are therefore gathered twice.
TEST(OptionBuffers, PytorchPipelinesKeepThreeVirtualStagesGathered) {
  const JobCase input{.layers = 16,
                      .stack = "torchtitan",
                      .plan = R"("dp": 4, "pp": 2, "zero_stage": 3, "schedule": "interleaved",
          "virtual_stages": 4)",
                      .batch = 8};
  EXPECT_NEAR(
      sent_bytes(input.job(), kAllGather, "data") / (10 * kLayer + 2 * kVocabulary * kHidden), 2,
      0.001);
}

// In one node, the buffer has the tokens of 8 ranks. With two nodes, the combine needs more than
// the dispatch: 2 x 8 rows per token within the node, 2 to send and 2 to receive.
TEST(OptionBuffers, DeepEpV2HasRoomForAllTokens) {
  const JobCase input{.model = "qwen3-30b-a3b",
                      .stack = "torchtitan",
                      .plan = R"("dp": 16, "zero_stage": 3, "dispatcher": "by_node")",
                      .training = R"("loss": "chunked")"};
  EXPECT_EQ(library_bytes(input.with_plan(R"("ep": 8)")), 8 * kTokens * 2048 * 2);
  EXPECT_EQ(library_bytes(input.with_plan(R"("ep": 16)")), 20 * kTokens * 2048 * 2);
}

// Each pass sends three of the four blocks of keys in bf16, and all four of gradients in fp32.
TEST(OptionBuffers, PytorchsRingSendsItsGradientsInFp32) {
  const Job job = JobCase{.stack = "torchtitan",
                          .plan = R"("dp": 2, "cp": 4, "cp_exchange": "ring", "zero_stage": 3)"}
                      .job();
  const double block = 32 * 4 * kTokens * 2 * 1024 / 4;
  EXPECT_EQ(sent_bytes(job, kSendRecv, "context"), (2 * 3 * 2 + 4 * 4) * block);
}

// DeepSpeed decides by the size of a gradient, however the weights are gathered.
TEST(OptionBuffers, DeepspeedReduceScattersLargeGradientsWithAnyPrefetch) {
  const JobCase usual{.stack = "deepspeed",
                      .plan = R"("dp": 8, "zero_stage": 3, "grad_reduction": "all_reduce")"};
  JobCase prefetching = usual;
  prefetching.plan += R"(, "prefetch": 2)";
  EXPECT_GT(sent_bytes(usual.job(), kReduceScatter, "data"), 0);
  EXPECT_EQ(sent_bytes(prefetching.job(), kReduceScatter, "data"),
            sent_bytes(usual.job(), kReduceScatter, "data"));
}

TEST(OptionBuffers, EagerTorchaoSavesAsMuchAsBf16) {
  const JobCase eager{.stack = "torchtitan",
                      .switches = R"("compile": false)",
                      .plan = R"("dp": 8, "zero_stage": 3)"};
  for (const char* more : {R"("recompute": "none")", R"("recompute": "first 1")", R"("tp": 2)"})
    EXPECT_EQ(saved_bytes(eager.with_plan(more).with_training(kInFp8)),
              saved_bytes(eager.with_plan(more)))
        << more;
}

/// Returns the bytes of the first stage's buffers whose names contain `text`.
double bytes_of_buffers(const JobCase& input, std::string_view text) {
  const Job job = input.job();
  double sum = 0;
  for (const Buffer& buffer : job.programs.front().buffers)
    if (buffer.name.find(text) != std::string::npos) sum += buffer.size.value();
  return sum;
}

// GPipe holds the inputs of all 16 microbatches anyway, and the last stage of 1F1B holds one.
TEST(OptionBuffers, ReceiveBuffersIncludeTheMicrobatchesInFlight) {
  for (const auto& [schedule, idle] : {std::pair("gpipe", 0), std::pair("one_f_one_b", 15)}) {
    const JobCase input{.plan = R"("dp": 1, "pp": 4, "schedule": ")" + std::string(schedule) + "\"",
                        .batch = 16};
    const auto peak = [](const JobCase& job) {
      return predict_memory(job.scenario()).memory.back().peak.total.value();
    };
    EXPECT_EQ(
        peak(input.with_switches(R"("traits": {"static_receive_buffers": true})")) - peak(input),
        idle * 2 * kTokens * kHidden);
  }
}

// torchtitan has one counter for each process, so chunks of one layer are recomputed in turn.
TEST(OptionPairs, EveryNthLayerIsCountedAcrossVirtualStages) {
  const JobCase plain{.plan = R"("dp": 1, "pp": 2, "recompute": "every 2")", .batch = 4};
  EXPECT_EQ(gemm_flops(plain.with_plan(R"("schedule": "interleaved", "virtual_stages": 2)").job()),
            gemm_flops(plain.job()));
}

// Freezing two layers removes their weight-gradient GEMMs, and changes no other GEMM.
TEST(OptionPairs, PerOperatorCheckpointingSavesFrozenGemms) {
  const JobCase input{
      .stack = "torchtitan", .plan = R"("dp": 1, "recompute": "by_operator")", .batch = 1};
  EXPECT_EQ(
      gemm_flops(input.job()) - gemm_flops(input.with_training(R"("frozen": {"layers": 2})").job()),
      2 * 2 * kTokens * kLayer);
}

// Every matrix of the 4 layers is converted in the forward pass, and again in the recomputation.
TEST(OptionPairs, PerOperatorCheckpointingPrunesAndQuantizesEveryMatrix) {
  const JobCase input{
      .stack = "torchtitan", .plan = R"("dp": 1, "recompute": "by_operator")", .batch = 1};
  const auto converted = [](const Compute& op) -> std::int64_t {
    if (op.kernel.kind == KernelKind::kPruneSparse) return op.kernel.dims[0] * op.kernel.dims[1];
    return op.kernel.kind == KernelKind::kFakeQuantize ? op.kernel.dims[0] : 0;
  };
  for (const char* option : {R"("sparsity": "2:4")", R"("fake_quantization": {"weights": "int4"})"})
    EXPECT_EQ(sum_of_ops<Compute>(input.with_training(option).job(), converted), 2 * 4 * kLayer);
}

TEST(OptionPairs, RecomputingAllLayersByNumberHoldsWhatFullDoes) {
  const JobCase zero =
      under_deepspeed(kZero3).with_switches(R"("traits": {"memory_efficient_linear": false})");
  EXPECT_EQ(peak_bytes(recomputing(zero, "first 4")), peak_bytes(recomputing(zero, "full")));
  const JobCase fsdp1{.stack = "transformers",
                      .switches = R"("traits": {"fsdp_keeps_layer_inputs": true})",
                      .plan = kZero3,
                      .training = R"("adapters": {"rank": 8})",
                      .batch = 8};
  EXPECT_EQ(bytes_of_buffers(recomputing(fsdp1, "first 4"), "input.kept"),
            4 * 2 * 2 * kTokens * kHidden);
}

// Only a checkpoint's input is a leaf tensor, which keeps its gradient.
TEST(OptionPairs, AGroupOfMoeLayersKeepsOneInput) {
  EXPECT_EQ(bytes_of_buffers(recomputing({.model = "mixtral-8x7b", .plan = kEp8}, "uniform 4"),
                             "input.kept"),
            2 * 2 * kTokens * kHidden);
}

// Each rank has four experts of each layer, and each expert has four replicas.
TEST(OptionPairs, ExpertsHaveReplicasWithoutDataParallelism) {
  constexpr double kExpertWeights = 4 * 3 * kHidden * kFfn;
  const JobCase input{.model = "mixtral-8x7b",
                      .plan = R"("dp": 1, "tp": 8, "etp": 1, "ep": 2, "sequence_parallel": true)",
                      .batch = 2};
  EXPECT_EQ(resident_bytes(input, kParameters) -
                resident_bytes(input.with_plan(R"("zero_stage": 3)"), kParameters),
            4 * 2 * kExpertWeights * 3 / 4);
  const Program program = input.with_plan(R"("zero_stage": 1, "overlap_grad_reduce": true)")
                              .with_plan(R"("overlap_param_gather": true)")
                              .job()
                              .programs.front();
  const auto of_experts = [&](const Op&, const Collective& op) {
    return is_over(program, op, "experts.data");
  };
  EXPECT_EQ(lowering_test::collective_bytes(program, "update", of_experts), 0);
  EXPECT_EQ(lowering_test::collective_bytes(program, "gather", of_experts), 4 * 2 * kExpertWeights);
}

// Each of 4 layers has one adapter of rank 8 on a GPU, with fp32 gradients.
TEST(OptionPairs, ShardGroupsReduceTheAdaptersOfExperts) {
  const JobCase input{.model = "mixtral-8x7b",
                      .stack = "torchtitan",
                      .plan = R"("dp": 16, "ep": 8, "shard_group": 8, "zero_stage": 3)",
                      .training = R"("adapters": {"rank": 8, "targets": ["experts.down_proj"]})",
                      .batch = 16};
  EXPECT_EQ(sent_bytes(input.job(), kAllReduce, "shards"), 4 * 4 * 8 * (kHidden + kFfn));
}

// If experts are modules, the largest parameter is the embedding of 32,000 rows.
TEST(OptionPairs, DeepSpeedOffloadsOneParameterAtATime) {
  const JobCase input{.model = "mixtral-8x7b",
                      .stack = "deepspeed",
                      .switches = R"("traits": {"expert_modules": true})",
                      .plan = R"("dp": 8, "zero_stage": 2, "offload": "gradients")"};
  EXPECT_EQ(bytes_of_buffers(input, "offloaded_gradient"), 2 * 32000 * kHidden);
}

// Liger computes a chunk's gradient in 16 bits and in fp32, if the matrix requires one.
TEST(OptionPairs, ATiedHeadIsTrainedWithItsEmbedding) {
  const JobCase input{.model = "llama3.2-1b",
                      .stack = "transformers-liger",
                      .switches = R"("fp32_chunk_gradient": true)",
                      .plan = R"("dp": 1)"};
  const auto bytes = [&](const char* training) {
    return bytes_of_buffers(input.with_training(training), "loss.temporaries");
  };
  EXPECT_EQ(bytes(R"("frozen": {"embedding": true})"), 0);
  EXPECT_EQ(bytes(R"("adapters": {"rank": 8, "also_trained": ["embedding"]})"),
            6 * kVocabulary * 2048);
}

// With real CPU tensors in bf16, the embedding's backward pass peaks at 6 bytes per tied weight
// after the plain loss, and at 4 after TRL's chunked loss. Two of them are the weight's gradient.
TEST(OptionPairs, ATiedGradientIsAddedInPlaceAfterTrlsChunks) {
  const JobCase input{.model = "llama3.2-1b", .stack = "transformers", .plan = kZero3};
  const auto bytes = [&](const char* training) {
    return bytes_of_buffers(input.with_training(training), "dense_gradients");
  };
  EXPECT_EQ(bytes(R"("loss": "plain")"), (6 - 2) * kVocabulary * 2048);
  EXPECT_EQ(bytes(R"("loss": "chunked_nll")"), (4 - 2) * kVocabulary * 2048);
}

// ZeRO++ runs under DeepSpeed, which has none of FSDP2's staging buffers.
TEST(OptionPairs, AReferenceModelRunsInTheFrameworkOfItsPolicy) {
  const JobCase input{.stack = "transformers", .plan = kZero3, .training = R"("objective": "dpo")"};
  EXPECT_EQ(bytes_of_buffers(input.with_plan(R"("secondary_group": 2)"), ".staged"), 0);
}

// The replay of a CUDA graph runs no Python, so further layers need no dispatch.
TEST(OptionPairs, CudaGraphsSkipTheDispatchOfDTensor) {
  const auto launches = [](int layers) {
    const JobCase input{.layers = layers,
                        .stack = "torchtitan",
                        .switches = R"("traits": {"layer_graphs": true, "fused_norm": false})",
                        .plan = kTp2};
    return sum_of_ops<HostWork>(input.job(),
                                [](const HostWork& op) { return op.what == HostTask::kLaunch; });
  };
  EXPECT_EQ(launches(4), launches(2));
}

// Each of the 16 matrices is quantized once a step.
TEST(OptionPairs, DeferredReductionsDoNotQuantizeWeightsAgain) {
  const JobCase input{.plan = R"("dp": 2, "zero_stage": 2, "defer_grad_sync": true)",
                      .training = kInFp8};
  const Program program = build_programs(input.scenario()).programs.front();
  const auto quantizes = [&](const Compute& op) {
    const BufferId result = op.operands.back().view.buffer;
    return result != kNone && program.buffers[result].name.ends_with(".parameters.scaled");
  };
  EXPECT_EQ(sum_of_ops<Compute>(program, quantizes), 16);
}

TEST(OptionPairs, ForwardOnlyPassesIgnoreAScheduleFile) {
  const auto stages = std::make_shared<StagePlan>();
  stages->schedule = std::make_shared<ListedSchedule>();
  EXPECT_EQ(find_schedule(forward_first({.pp = 2, .stages = stages})).name, "gpipe");
}

TEST(OptionPairs, ForwardOnlyPassesFillThePipelineDespitePostValidation) {
  const JobCase input{.plan = R"("pp": 2, "schedule": "gpipe", "post_validation": true)"};
  const Job job = build_programs(input.scenario());
  EXPECT_TRUE(job.steps_overlap);
  EXPECT_FALSE(forward_only(job, 1).steps_overlap);
}

TEST(OptionPairs, PowerSgdUsesTf32WhereTrainingDoes) {
  const JobCase input{.plan = R"("dp": 2, "gradient_compression": {"method": "power_sgd"})",
                      .training = R"("precision": "tf32")"};
  EXPECT_EQ(gemm_flops(input.job(), Dtype::kFp32), 0);
}

// PipelineStage.fwd_cache holds the output of each of 8 further microbatches, beside the inputs of
// the first stage's two checkpointed layers.
TEST(OptionBuffers, PytorchPipelinesHoldOutputsUntilTheBackwardPass) {
  const auto peak_with = [](int batch) {
    const JobCase input{
        .stack = "torchtitan",
        .plan = R"("dp": 4, "pp": 2, "zero_stage": 3, "schedule": "gpipe", "recompute": "full")",
        .batch = batch};
    return predict_memory(input.scenario()).memory.front().peak.total.value();
  };
  EXPECT_NEAR((peak_with(4 * 16) - peak_with(4 * 8)) / (8.0 * kTokens * 4096 * 2), 1 + 2, 0.01);
}

// Nemotron-H's first layer projects to z and x (16,384 each), B and C (2,048 each) and 256 steps.
// Adam has two fp32 moments for that matrix, the embedding and the head.
TEST(OptionBuffers, MegatronLeavesMambasInputProjectionToAdam) {
  const JobCase input{.model = "nemotron-h-56b",
                      .layers = 1,
                      .sizes = R"("layers": [{"mixer": "mamba2", "mlp": false}])",
                      .plan = R"("dp": 1)",
                      .training = R"("optimizer": "muon")",
                      .batch = 1};
  const double rows = 2 * 16384 + 2 * 2048 + 256 + 2 * 131072;
  EXPECT_NEAR(bytes_of_buffers(input, "moments_of_others") / (rows * 8192), 8, 0.01);
}

// The update reads and writes two moments, each of which is 2 bytes smaller.
TEST(OptionBuffers, DeepSpeedsCpuAdamMovesMomentsInTheirDtype) {
  const JobCase fp32 = under_deepspeed(R"("dp": 8, "zero_stage": 2, "offload": "optimizer")");
  const auto per_weight = [](const JobCase& input) {
    return sum_of_ops<HostWork>(input.job(), [](const HostWork& op) {
      return op.what == HostTask::kMemory ? 1024.0 * op.times / kWeights : 0;
    });
  };
  EXPECT_NEAR(per_weight(fp32) - per_weight(fp32.with_training(R"("moment_dtype": "bf16")")), 8,
              0.01);
}

// Adam's two fp32 moments take 8 bytes per parameter. The compression error stays on the GPU.
TEST(PagedOptimizer, PagesOnlyItsMoments) {
  const JobCase input{.plan = R"("dp": 2, "gradient_compression": {"method": "int8"})",
                      .training = R"("paged_optimizer": true)"};
  EXPECT_EQ(input.job().programs.front().evictable,
            Bytes(8 * count_parameters(input.scenario().model).total));
}

// 8-bit Adam declares its own state: 2 bytes per parameter, and 8 per block of 256 for the scales.
TEST(PagedOptimizer, PagesTheStateThatTheUpdateDeclares) {
  const JobCase input{.plan = R"("dp": 2)",
                      .training = R"("paged_optimizer": true, "optimizer": "adam_8bit")"};
  const auto parameters = static_cast<double>(count_parameters(input.scenario().model).total);
  EXPECT_NEAR(static_cast<double>(input.job().programs.front().evictable.value()) / parameters,
              2 + 8.0 / 256, 0.01);
}

// FlexAttention keeps its inputs once in each of the four layers.
TEST(FrozenLayers, KeepTheInputsOfFlexAttentionOnce) {
  const JobCase input{.stack = "torchtitan",
                      .switches = R"("traits": {"fused_norm": false, "flex_attention": true})",
                      .plan = R"("dp": 2, "zero_stage": 3, "recompute": "by_operator")",
                      .training = R"("frozen": {"layers": 3})"};
  const Job job = input.job();
  const auto is_kept_input = [](const Buffer& buffer) {
    return buffer.name.ends_with(".cached_inputs");
  };
  EXPECT_EQ(std::ranges::count_if(job.programs.front().buffers, is_kept_input), 4);
}

}  // namespace
}  // namespace stepcast::job_test
