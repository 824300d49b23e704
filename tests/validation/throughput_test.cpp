#include <gtest/gtest.h>

#include "sim/apps/fit/validation/tables/throughput_scenario.h"
#include "sim/apps/fit/validation/validate.h"
#include "sim/apps/fit/validation/validation.h"
#include "sim/base/file_io.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

/// Returns BERT-large on eight GPUs, with microbatches of 256 sequences and 32 accumulation steps.
ThroughputRow pretraining() {
  ThroughputRow row;
  row.id = "T-1";
  row.framework = "nvidia-dle";
  row.cluster = "dgx-a100-80g";
  row.num_gpus = 8;
  row.model = "BERT-large";
  row.micro_batch_size = 256;
  row.global_batch_size = 65536;
  row.precision = "fp16";
  row.samples_per_s = 4591;
  row.sample_unit = "sequences";
  return row;
}

RowOutcome outcome_of(const ThroughputRow& row) {
  RowLibrary files(kShipped);
  return to_scenario(row, files);
}

RowScenario expressed(const ThroughputRow& row) {
  auto outcome = outcome_of(row);
  if (const auto* reason = std::get_if<SkipReason>(&outcome)) {
    ADD_FAILURE() << reason->text;
    return {};
  }
  return std::get<RowScenario>(outcome);
}

TEST(ThroughputScenario, GpusAreReplicasThatAccumulate) {
  const RowScenario row = expressed(pretraining());
  EXPECT_EQ(row.scenario.plan.dp, 8);
  EXPECT_EQ(row.scenario.plan.micro_batch_size, 256);
  EXPECT_EQ(row.scenario.training.global_batch_size, 65536);
  EXPECT_EQ(row.scenario.training.optimizer, "lamb");
  EXPECT_NEAR(row.scenario.published.step_time.value(), 65536.0 / 4591, 1e-12);
  EXPECT_EQ(row.scenario.gpu_speed_variation, 0.02);
}

TEST(ThroughputScenario, ABatchInTokensHasTheRowsLength) {
  ThroughputRow row = pretraining();
  row.model = "Transformer-big";
  row.seq_len = 64;
  row.sample_unit = "tokens/s";
  EXPECT_NEAR(expressed(row).scenario.published.step_time.value(), 65536.0 / 4591, 1e-9);
}

// 256 sequences of 512 tokens need more than 80 GB, 32 of them do not.
TEST(ThroughputScenario, SequencesAreAsLongAsTheirBatchAllows) {
  ThroughputRow row = pretraining();
  EXPECT_EQ(expressed(row).scenario.training.seq_len, 128);
  row.micro_batch_size = 32;
  EXPECT_EQ(expressed(row).scenario.training.seq_len, 288);
  row.seq_len = 512;
  EXPECT_EQ(expressed(row).scenario.training.seq_len, 512) << "the table says it";
}

TEST(ThroughputScenario, BertPredictsItsMaskedTokensWithAllItsParameters) {
  const Model masked = expressed(pretraining()).scenario.model;
  EXPECT_EQ(masked.masked_token_fraction, 0.15);
  EXPECT_EQ(count_parameters(masked).total,
            count_parameters(load_model("bert-large", kShipped)).total);
}

TEST(ThroughputScenario, ImagesHaveNoLength) {
  ThroughputRow row = pretraining();
  row.model = "ResNet-50 v1.5";
  row.global_batch_size = 2048;
  row.sample_unit = "images";
  const RowScenario images = expressed(row);
  EXPECT_EQ(images.scenario.training.optimizer, "sgd");
  EXPECT_EQ(images.scenario.training.global_batch_size, 2048);
  // 80 of the node's 128 cores decode 200 images a second, 7.5 % faster as the others are idle.
  EXPECT_NEAR(images.scenario.loader_samples_per_s, 80 * 200 * 1.075, 1e-6);
}

TEST(ThroughputScenario, SaysWhatARowLacks) {
  const auto reason = [](const ThroughputRow& row) {
    auto outcome = outcome_of(row);
    const auto* skipped = std::get_if<SkipReason>(&outcome);
    return skipped ? skipped->text : "";
  };
  ThroughputRow row = pretraining();
  row.micro_batch_size = row.global_batch_size = std::nullopt;
  EXPECT_EQ(reason(row), "micro_batch_size was not published");
  row = pretraining();
  row.model = "A model of nobody";
  EXPECT_EQ(reason(row), "model \"A model of nobody\" is none of the known benchmarks");
  row.model = "GNMT v2";
  EXPECT_NE(reason(row).find("recurrent layers"), std::string::npos);
}

// Doubling the GPUs gives a speedup of 1.8, and the predicted 1.9 is 5.6 % too high. A bias of 10 %
// in all predictions does not affect the scaling error.
TEST(Scaling, ComparesWithTheRunOnTheFewestGpus) {
  const ErrorSummary error =
      scaling_error({{"a",
                      {{.num_gpus = 1, .measured = 100, .predicted = 110},
                       {.num_gpus = 2, .measured = 180, .predicted = 209}}},
                     {"alone", {{.num_gpus = 8, .measured = 1, .predicted = 2}}}});
  EXPECT_EQ(error.rows, 1);
  EXPECT_NEAR(error.bias, 1.9 / 1.8 - 1, 1e-12);
}

TEST(Scaling, EachSequenceLengthIsACurve) {
  ThroughputRow shorter, longer;
  shorter.seq_len = 128;
  longer.seq_len = 512;
  EXPECT_NE(scaling_group_of(shorter), scaling_group_of(longer));
}

TEST(Scaling, EachBatchPerGpuIsACurve) {
  ThroughputRow one, two;
  one.num_gpus = 1, one.global_batch_size = 8;
  two.num_gpus = 2, two.global_batch_size = 16;
  EXPECT_EQ(scaling_group_of(one), scaling_group_of(two));
  two.global_batch_size = 512;
  EXPECT_NE(scaling_group_of(one), scaling_group_of(two));
}

TEST(ThroughputScenario, AGlobalBatchIsNotReplacedSilently) {
  ThroughputRow row = pretraining();
  row.seq_len = 128;
  row.global_batch_size = 256;  // less than 8 GPUs x 256
  EXPECT_TRUE(std::holds_alternative<SkipReason>(outcome_of(row)));
  row.global_batch_size = 5000;  // 2 x 2048 fit into it
  EXPECT_EQ(expressed(row).assumptions.at(0).text, "global_batch_size 4096 (whole microbatches)");
}

// All 40 cores of a DGX-1 decode 200 images a second each.
TEST(DecodedImages, BusyCoresShareOutTheImages) {
  EXPECT_NEAR(decoded_images_per_s("dgx1-v100-16g", 8), 8000, 1e-9);
  EXPECT_EQ(decoded_images_per_s("somebody's cluster", 8), 0);
}

TEST(Validate, ThroughputsAreAnsweredWithTheirScaling) {
  const std::string file = testing::TempDir() + "throughputs.csv";
  const std::string header =
      "id,kind,framework,cluster,n_gpus,model,micro_batch_size,global_batch_size,precision,"
      "samples_per_s,sample_unit\n";
  const std::string runs =
      "A,bert-dp,nvidia-dle,dgx-a100-80g,1,BERT-large SQuAD fine-tune,32,32,fp16,110.5,sequences\n"
      "B,bert-dp,nvidia-dle,dgx-a100-80g,8,BERT-large SQuAD fine-tune,32,256,fp16,846.7,sequences\n"
      "C,gnn,mlperf,dgx-h100,8,RGAT,,4096,fp16,1,seeds\n"
      "D,text,nvidia-dle,a100-40g-8x200,1,Transformer-XL base,32,32,fp16,59961,tokens\n";
  write_text_file_atomically(file, header + runs);
  const Validation v = validate(file, kShipped);
  EXPECT_EQ(v.kind, "data_parallel");
  EXPECT_EQ(v.predicted, 3);
  EXPECT_EQ(v.answers[3].skipped, "");
  EXPECT_EQ(v.scaling.rows, 1);
  EXPECT_LT(v.scaling.median_abs, 0.1);
  EXPECT_NE(v.answers[2].skipped.find("RGAT"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
