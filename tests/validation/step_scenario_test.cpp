#include "sim/apps/fit/validation/tables/step_scenario.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

/// A row of GPT-3 175B on 64 A100 that stepcast can express in full.
StepRow plain_row() {
  StepRow row;
  row.id = "T-1";
  row.framework = "megatron-lm";
  row.cluster = "dgx-a100-80g";
  row.num_gpus = 64;
  row.model = "GPT-3 175B";
  row.num_layers = 96;
  row.hidden_size = 12288;
  row.num_heads = 96;
  row.num_kv_heads = "96";
  row.ffn_hidden_size = 49152;
  row.vocab_size = 51200;
  row.tied_embeddings = true;
  row.seq_len = 2048;
  row.precision = "fp16";
  row.tp = 8;
  row.pp = 8;
  row.dp = 1;
  row.micro_batch_size = 1;
  row.global_batch_size = 64;
  row.sharding = "none";
  row.schedule = "1f1b";
  row.recompute = "full";
  row.step_time_s = 10;
  return row;
}

RowLibrary shipped() { return RowLibrary(Library{STEPCAST_SOURCE_DIR}); }

RowScenario expressed(const StepRow& row) {
  RowLibrary files = shipped();
  auto outcome = to_scenario(row, files);
  if (const auto* reason = std::get_if<SkipReason>(&outcome)) ADD_FAILURE() << reason->text;
  return std::holds_alternative<RowScenario>(outcome) ? std::get<RowScenario>(outcome)
                                                      : RowScenario{};
}

std::string reason(const StepRow& row) {
  RowLibrary files = shipped();
  auto outcome = to_scenario(row, files);
  const auto* skipped = std::get_if<SkipReason>(&outcome);
  return skipped ? skipped->text : "";
}

TEST(StepScenario, APublishedRowNeedsNoAssumption) {
  const RowScenario row = expressed(plain_row());
  EXPECT_TRUE(row.assumptions.empty());
  EXPECT_EQ(row.scenario.plan.tp, 8);
  EXPECT_EQ(row.scenario.plan.schedule, "one_f_one_b");
  EXPECT_EQ(row.scenario.plan.recompute, Recompute::kFull);
  EXPECT_EQ(row.scenario.training.precision, Dtype::kFp16);
  EXPECT_EQ(row.scenario.model.head_dim, 128);
  EXPECT_EQ(row.scenario.model.max_positions, 2048);
  EXPECT_EQ(row.scenario.published.step_time, Seconds(10));
}

TEST(StepScenario, SchedulesHaveTheNamesOfPlans) {
  StepRow row = plain_row();
  for (const char* const name : {"gpipe", "one_f_one_b", "interleaved", "zb_h1"}) {
    row.schedule = name;
    EXPECT_EQ(expressed(row).scenario.plan.schedule, name);
  }
}

TEST(StepScenario, NothingReplacesWhatARowStates) {
  EXPECT_EQ(shipped().model_name("MPT-1.3B"), "MPT-1.3B");
  EXPECT_EQ(shipped().model_name("Qwen3 1.7B"), "qwen3-1.7b");
  EXPECT_EQ(shipped().model_name("Qwen3-1_7B"), "qwen3-1.7b");
  EXPECT_EQ(shipped().model_name("Megatron 17B"), "Megatron 17B");
  StepRow row = plain_row();
  row.num_layers.reset();
  row.vocab_size = 32000;
  EXPECT_EQ(expressed(row).scenario.model.vocab_size, 32000);
  row.sharding = "hsdp";
  EXPECT_EQ(reason(row), "shard_group was not published");
}

TEST(StepScenario, CellsChangeANamedModelOrAreRefused) {
  StepRow row = plain_row();
  row.num_layers.reset();
  row.gated_mlp = true;
  row.num_heads = 48;  // GPT-3 has a key and a value head for each of its query heads.
  row.num_kv_heads = "";
  const Model model = expressed(row).scenario.model;
  EXPECT_TRUE(model.gated_mlp);
  EXPECT_EQ(model.num_kv_heads, 48);
  row.num_kv_heads = "MLA";
  EXPECT_EQ(reason(row), "num_kv_heads = MLA is not a number");
}

TEST(StepScenario, AShardGroupNeedsShardingThatTheStackSupports) {
  StepRow row = plain_row();
  row.shard_group = 2;
  EXPECT_TRUE(reason(row).starts_with("shard_group requires"));
  row.sharding = "hsdp";
  EXPECT_TRUE(reason(row).ends_with("(hsdp) is unknown"));
}

TEST(StepScenario, ImpossibleMemoryAndReleasesAreRefused) {
  for (const std::string cells : {"-5,", "4e9,", ",26.4"}) {
    const CsvTable table = parse_csv("peak_memory_gb,release\n" + cells + "\n", "steps.csv");
    EXPECT_THROW(read_step_row(table, table.records.at(0)), Error) << cells;
  }
}

TEST(StepScenario, UnnamedModelsOfOtherSizesAreNotRankedTogether) {
  StepRow large = plain_row();
  large.model = "";
  StepRow small = large;
  small.num_layers = 48;
  EXPECT_NE(choice_of(large), choice_of(small));
}

TEST(StepScenario, AFrameworkOfAnotherYearIsThatOfTheNearest) {
  StepRow row = plain_row();
  row.framework = "megatron-core-2031";
  const RowScenario other = expressed(row);
  EXPECT_EQ(other.scenario.stack.name, "megatron-core");
  EXPECT_EQ(other.assumptions.size(), 1u);
  const Stack own = load_stack("megatron-core", Library{STEPCAST_SOURCE_DIR}, "ampere");
  EXPECT_GT(other.scenario.stack.relative_sigma, own.profile.relative_sigma + 0.05)
      << "years later, it is other software";
  row.framework = "megatron-deepspeed-2025";
  EXPECT_EQ(expressed(row).scenario.stack.name, "megatron-deepspeed-2024");
  row.framework = "megatron-kernel-2031";
  EXPECT_NE(reason(row), "");
}

// DistributedDataParallel sizes its buckets by the 16-bit weights, but gradients are sent in fp32.
TEST(StepScenario, GradientBucketsCountInTheTypeOfTheWeights) {
  StepRow row = plain_row();
  EXPECT_FALSE(expressed(row).scenario.plan.overlap_grad_reduce);
  row.ddp_bucket_mb = 25;
  const Scenario fp32 = expressed(row).scenario;
  EXPECT_TRUE(fp32.plan.overlap_grad_reduce);
  EXPECT_EQ(fp32.plan.bucket_size, Bytes(fp32.traits.fp32_grad_reduce ? 50'000'000 : 25'000'000));
}

TEST(StepScenario, WhatWasNotPublishedFollowsTheRulesAndIsNoted) {
  StepRow row = plain_row();
  row.micro_batch_size.reset();
  row.schedule = "interleaved_1f1b";  // 96 / 8 = 12 layers per stage: 4 chunks of 3
  row.recompute = "unknown";
  const RowScenario out = expressed(row);
  EXPECT_EQ(out.scenario.plan.micro_batch_size, 1);
  EXPECT_EQ(out.scenario.plan.virtual_stages, 4);
  EXPECT_EQ(out.scenario.plan.schedule, "interleaved");
  EXPECT_EQ(out.assumptions.size(), 3u);
}

TEST(StepScenario, InterleavingIsNotAssumedWhereMicrobatchesDoNotDivide) {
  StepRow row = plain_row();
  row.schedule = "interleaved_1f1b";
  row.global_batch_size = 60;  // 60 microbatches, 8 stages
  const RowScenario out = expressed(row);
  EXPECT_EQ(out.scenario.plan.virtual_stages, 1);
  EXPECT_EQ(out.scenario.plan.schedule, "one_f_one_b");
}

TEST(StepScenario, LayersThatOnlyDivideWithTwoMoreLeaveTheEndsShort) {
  StepRow row = plain_row();
  row.num_layers = 94;  // 94 + 2 = 96 = 8 * 12
  EXPECT_EQ(expressed(row).scenario.traits.stage_balance, StageBalance::kEndsMinusOne);
}

TEST(StepScenario, GatedModelsAreLlamaLikeAndBloomHasAlibi) {
  StepRow row = plain_row();
  row.gated_mlp = true;
  const Model llama = expressed(row).scenario.model;
  EXPECT_EQ(llama.activation, Activation::kSwiglu);
  EXPECT_EQ(llama.norm, Norm::kRmsNorm);
  EXPECT_FALSE(llama.linear_bias);
  row = plain_row();
  row.model = "BLOOM-like 176B";
  const Model bloom = expressed(row).scenario.model;
  EXPECT_EQ(bloom.position_embedding, PositionEmbedding::kAlibi);
  EXPECT_TRUE(bloom.embedding_norm);
}

TEST(StepScenario, WhatCannotBeExpressedIsSaidAllAtOnce) {
  StepRow row = plain_row();
  row.num_experts = 8;
  row.precision = "int4";
  row.sharding = "mics";
  const std::string text = reason(row);
  EXPECT_NE(text.find("experts_per_token was not published"), std::string::npos);
  EXPECT_NE(text.find("int4"), std::string::npos);
  EXPECT_NE(text.find("mics"), std::string::npos);
}

TEST(StepScenario, ColumnsOfExpertsMakeAMixture) {
  StepRow row = plain_row();
  row.gated_mlp = true;
  row.num_experts = 16;
  row.experts_per_token = 2;
  row.moe_ffn_hidden_size = 512;
  row.dense_layers = 1;
  row.num_gpus *= 4 / row.dp.value_or(1);
  row.dp = row.ep = 4;
  const Scenario scenario = expressed(row).scenario;
  EXPECT_EQ(scenario.model.experts.count, 16);
  EXPECT_EQ(scenario.model.experts.dense_layers, 1);
  EXPECT_EQ(scenario.plan.experts.ranks, 4);
  EXPECT_EQ(scenario.plan.sequence_parallel, scenario.plan.tp > 1);
}

TEST(StepScenario, PlansAreSpelledAsTablesPublishThem) {
  StepRow row = plain_row();
  row.pp = 1;
  row.dp = 8;
  row.sharding = "zero3";
  EXPECT_NE(reason(row).find("with unsharded weights"), std::string::npos);
  row.framework = "pytorch";
  EXPECT_EQ(expressed(row).scenario.plan.zero_stage, 3);
  row = plain_row();
  row.framework = "megatron-core";
  row.num_gpus *= 2;
  row.cp = 2;
  EXPECT_EQ(expressed(row).scenario.plan.cp, 2);
  row = plain_row();
  row.schedule = "zb-1p";
  EXPECT_EQ(expressed(row).scenario.plan.schedule, "zb_h1");
  row.schedule = "zb-2p";
  EXPECT_EQ(expressed(row).scenario.plan.schedule, "zb_h2");
  row = plain_row();
  row.num_gpus *= 4;
  row.dp = 4;
  row.sharding = "zero1";
  row.shard_group = 2;
  EXPECT_EQ(expressed(row).scenario.plan.sharers(), 2);
}

TEST(StepScenario, TheVendorsRecipesHoldWeightsInEightBitsAndSplitSequences) {
  StepRow row = plain_row();
  row.cluster = "gb300-nvl72";
  row.framework = "megatron-bridge";
  row.precision = "fp8";
  const Scenario fp8 = expressed(row).scenario;
  EXPECT_EQ(fp8.training.formats.recipe, ScaleRecipe::kCurrent);
  EXPECT_TRUE(fp8.training.formats.low_precision_gather);
  EXPECT_FALSE(fp8.training.formats.transposed_copies);
  EXPECT_TRUE(fp8.plan.sequence_parallel);
  row.precision = "nvfp4";
  EXPECT_EQ(expressed(row).scenario.training.precision, Dtype::kFp4);
}

TEST(StepScenario, TheReleaseChoosesTheStack) {
  const auto stack_of = [](const std::string& release) {
    StepRow row = plain_row();
    row.framework = "megatron-bridge";
    row.release = release;
    return expressed(row).scenario.stack.name;
  };
  EXPECT_EQ(stack_of("26.04"), "megatron-bridge");
  EXPECT_EQ(stack_of("26.06"), "megatron-bridge-26.06");
  EXPECT_EQ(stack_of("27.02"), "megatron-bridge-26.06");
  EXPECT_EQ(stack_of(""), "megatron-bridge");
}

TEST(StepScenario, ExpertsThatDropTokensHaveACapacity) {
  StepRow row = plain_row();
  row.framework = "megatron-bridge";
  row.gated_mlp = true;
  row.num_experts = 8;
  row.experts_per_token = 2;
  row.moe_ffn_hidden_size = 1024;
  EXPECT_EQ(expressed(row).scenario.plan.experts.capacity_factor, 0);
  row.capacity_factor = 1;
  const Scenario dropping = expressed(row).scenario;
  EXPECT_EQ(dropping.plan.experts.capacity_factor, 1);
  EXPECT_TRUE(dropping.traits.layer_graphs);
}

TEST(StepScenario, SoftwareColumnsBecomeChoicesOfTheStack) {
  StepRow row = plain_row();
  row.attention = "flash2";
  row.scatter_gather_p2p = false;
  const RowScenario changed = expressed(row);
  EXPECT_NE(changed.json.find(R"("attention": "flash2")"), std::string::npos) << changed.json;
  EXPECT_EQ(changed.scenario.stack.attention_implementation, "FA2");
  EXPECT_EQ(changed.scenario.stack.grade, Grade::kTransferred);
  EXPECT_FALSE(changed.scenario.traits.scatter_gather_p2p);
  row = plain_row();
  row.attention = "unfused";
  EXPECT_EQ(expressed(row).scenario.stack.grade, expressed(plain_row()).scenario.stack.grade)
      << "the stack does that anyway";
  row.attention = "flash9";
  EXPECT_NE(reason(row).find("flash9"), std::string::npos) << reason(row);
}

TEST(StepScenario, GpusPerNodeBecomeThePlacement) {
  StepRow row = plain_row();
  row.gpus_per_node = 4;
  EXPECT_EQ(expressed(row).scenario.topology.node.gpus, 4);
}

TEST(StepScenario, DegreesOfZeroAreAReasonToSkip) {
  for (const auto cell :
       {&StepRow::dp, &StepRow::cp, &StepRow::vp, &StepRow::ep, &StepRow::micro_batch_size}) {
    StepRow row = plain_row();
    row.*cell = 0;
    EXPECT_NE(reason(row).find("is not positive"), std::string::npos) << reason(row);
  }
}

TEST(StepScenario, EachUnsupportedTraitHasItsReason) {
  const auto with = [](auto change) {
    StepRow row = plain_row();
    change(row);
    return reason(row);
  };
  EXPECT_NE(with([](StepRow& r) { r.num_kv_heads = "mla"; }), "");
  EXPECT_NE(with([](StepRow& r) { r.precision = "nvfp4"; }), "");
  EXPECT_NE(with([](StepRow& r) { r.schedule = "hanayo"; }), "");
  EXPECT_NE(with([](StepRow& r) { r.recompute = "selective-per-token"; }), "");
  EXPECT_NE(with([](StepRow& r) { r.num_heads.reset(); }), "");
  EXPECT_NE(with([](StepRow& r) { r.sharding = "zero1", r.shard_group = 8; }), "");
  EXPECT_NE(with([](StepRow& r) { r.cluster = "nowhere"; }).find("nowhere"), std::string::npos);
  EXPECT_NE(with([](StepRow& r) { r.framework = "own"; }).find("own"), std::string::npos);
  EXPECT_NE(with([](StepRow& r) { r.num_gpus = 63; }), "");
}

}  // namespace
}  // namespace stepcast
