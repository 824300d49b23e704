// Tables of fine-tuning runs. published_finetune.csv names the source of each row.
#include <gtest/gtest.h>

#include <cmath>

#include "sim/apps/fit/validation/tables/finetune_scenario.h"
#include "sim/apps/fit/validation/validate.h"
#include "sim/plan/adapters.h"
#include "sim/plan/sequence_lengths.h"

namespace stepcast {
namespace {

const Library kFinetuneLibrary{STEPCAST_SOURCE_DIR};

/// Returns the outcome of a row of Llama 3.2 1B with `cells` in `columns`.
RowOutcome finetune_outcome(const std::string& columns, const std::string& cells) {
  static const GpuMachines machines(kFinetuneLibrary);
  const CsvTable table = parse_csv("id,model,seq_len,micro_batch_size,step_time_s," + columns +
                                       "\nrow,llama3.2-1b,1024,2,1," + cells + "\n",
                                   "table.csv");
  RowLibrary library(kFinetuneLibrary);
  return to_scenario(read_finetune_row(table, table.records.front()), machines, library, "");
}

TEST(FinetuneTable, PublishedRunsArePredictedWithinTheirErrors) {
  const Validation v =
      validate(STEPCAST_SOURCE_DIR "/tests/validation/published_finetune.csv", kFinetuneLibrary);
  EXPECT_EQ(v.kind, "finetune");
  EXPECT_EQ(v.coverage, 1);
  EXPECT_EQ(v.oom.true_oom, 1);
  EXPECT_EQ(v.oom.accuracy(), 1);
  for (const RowAnswer& row : v.answers) {
    // Only the run that ran out of memory has no time.
    EXPECT_EQ(row.error().has_value(), row.id != "fms-liger-019") << row.id;
    if (const std::optional<double> error = row.error()) {
      EXPECT_LT(std::abs(*error), 0.15) << row.id;
    }
    if (row.label("memory").starts_with("allocated")) {
      // The longest microbatch follows from an assumed distribution of lengths.
      const double bound = row.label("batching") == "padding_free" ? 0.08 : 0.02;
      EXPECT_LT(std::abs(row.memory.value().error()), bound) << row.id;
    }
  }
}

TEST(FinetuneTable, ColumnsBecomeFieldsOfTheScenario) {
  const RowOutcome outcome = finetune_outcome(
      "method,framework,kernels,gpu,n_gpus,sharding,accumulation,lora_rank,lora_targets,"
      "base_quantization,length_mean,batching",
      "qlora,axolotl,fused,RTX-4090,2,fsdp,4,8,q down,nf4,300,pad_to_longest");
  const Scenario& scenario = std::get<RowScenario>(outcome).scenario;
  EXPECT_EQ(scenario.topology.name, "rtx4090-8");
  EXPECT_EQ(scenario.stack.name, "transformers-liger");
  EXPECT_EQ(scenario.plan.zero_stage, 3);
  EXPECT_EQ(scenario.plan.replicas.defer_grad_sync, true);
  EXPECT_EQ(scenario.training.global_batch_size, 2 * 2 * 4);
  EXPECT_EQ(scenario.training.adapters->targets, (std::vector<std::string>{"q_proj", "down_proj"}));
  EXPECT_EQ(scenario.training.adapters->base_weights, BaseWeights::kNf4);
  EXPECT_EQ(scenario.training.lengths->batching, Batching::kPadded);
}

TEST(FinetuneTable, AdaptersWith16BitStateHaveNoMasterWeights) {
  const RowOutcome outcome =
      finetune_outcome("method,framework,gpu,n_gpus,optimizer_state", "lora,peft,H100,1,16bit");
  EXPECT_FALSE(std::get<RowScenario>(outcome).scenario.training.formats.master_weights);
}

TEST(FinetuneTable, FullFineTuningIsShardedUnlessTheRowSaysOtherwise) {
  const auto zero_stage = [](const std::string& cells) {
    const RowOutcome outcome = finetune_outcome("method,framework,gpu,n_gpus,sharding", cells);
    return std::get<RowScenario>(outcome).scenario.plan.zero_stage;
  };
  EXPECT_EQ(zero_stage("full,transformers,H100,2,"), 3);
  EXPECT_EQ(zero_stage("full,transformers,H100,2,none"), 0);
  EXPECT_EQ(zero_stage("full,transformers,H100,1,"), 0);
  EXPECT_EQ(zero_stage("lora,transformers,H100,2,"), 0);
}

TEST(FinetuneTable, TransformersRecomputesALayerToItsEnd) {
  const auto stops_early = [](const std::string& framework) {
    const RowOutcome outcome =
        finetune_outcome("method,gpu,n_gpus,recompute,framework", "lora,H100,1,full," + framework);
    return std::get<RowScenario>(outcome).scenario.traits.checkpoint_early_stop;
  };
  EXPECT_FALSE(stops_early("transformers"));
  EXPECT_TRUE(stops_early("torchtune"));
}

TEST(FinetuneTable, ADeviceWithoutATopologyGoesIntoAPcieBox) {
  const RowOutcome outcome =
      finetune_outcome("method,framework,gpu,n_gpus,precision", "full,trl,T4,1,fp16");
  EXPECT_EQ(std::get<RowScenario>(outcome).scenario.topology.device.name, "T4");
}

TEST(FinetuneTable, UnknownValuesAreNotGuessed) {
  for (const std::string cells : {"full,liger,,", "full,,adam_mini,", "dpo,,,8"})
    EXPECT_TRUE(std::holds_alternative<SkipReason>(finetune_outcome(
        "framework,gpu,n_gpus,method,kernels,optimizer,lora_rank", "trl,H100,1," + cells)))
        << cells;
}

TEST(FinetuneTable, ACellThatCannotTakeEffectIsRefused) {
  const auto is_skipped = [](const std::string& columns, const std::string& cells) {
    return std::holds_alternative<SkipReason>(finetune_outcome(
        "method,framework,gpu,n_gpus," + columns, "full,transformers,H100,2," + cells));
  };
  EXPECT_TRUE(is_skipped("lora_rank", "8"));
  EXPECT_TRUE(is_skipped("base_quantization", "nf4"));
  EXPECT_TRUE(is_skipped("optimizer_state", "8-bit"));
  EXPECT_TRUE(is_skipped("sharding", "fsdp_shard_grad_op"));
  // 2 GPUs x microbatches of 2 x 4 microbatches = 16 samples.
  EXPECT_FALSE(is_skipped("accumulation,global_batch_size", "4,16"));
  EXPECT_TRUE(is_skipped("accumulation,global_batch_size", "4,4"));
}

TEST(FinetuneTable, OtherSpellingsDescribeTheSameRun) {
  const auto json = [](const std::string& cells) {
    return std::get<RowScenario>(
               finetune_outcome("method,framework,gpu,n_gpus,sharding,accumulation,global_batch_"
                                "size,offload,optimizer,optimizer_state",
                                "full,transformers,H100,2,fsdp," + cells))
        .json;
  };
  EXPECT_EQ(json(",16,none,adamw_torch,fp32"), json("4,,,adamw,fp32_master"));
}

TEST(FinetuneTable, RowsThatCannotBeExpressedNameTheReason) {
  const auto reason = [](const std::string& cells) {
    return std::get<SkipReason>(finetune_outcome("method,framework,n_gpus,gpu,optimizer", cells))
        .text;
  };
  EXPECT_NE(reason("ppo,trl,1,H100,").find("method ppo"), std::string::npos);
  EXPECT_NE(reason("full,trl,1,TPU,").find("gpu TPU"), std::string::npos);
  EXPECT_NE(reason("full,trl,1,H100,galore").find("galore"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
