// Predicts records that are written by hand. tests/tools/capture_test.py captures real scripts.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/capture/other_replicas.h"
#include "sim/capture/record_defaults.h"
#include "tests/capture/written_records.h"

namespace stepcast {
namespace {

const std::string kLargeGemm =
    "op 1 0 forward 0 0:bfloat16:16384x16384:1 0:bfloat16:16384x16384:1 > 1:bfloat16:1:2\n";
const std::string kAllReduce = "collective 1 all_reduce 0 2000000000 float32 0 -1 2\n";

std::string error_of(const std::string& text) {
  try {
    step_of(text);
  } catch (const Error& error) {
    return error.what();
  }
  return "no error";
}

TEST(Record, OverlapFollowsStreamsEventsAndResults) {
  const double gemm = seconds_of(kLargeGemm), reduction = seconds_of(kAllReduce);
  ASSERT_GT(std::min(gemm, reduction), 0.005);
  const double overlapped = std::max(gemm, reduction), serial = gemm + reduction;
  const std::string on_side = "collective 1 all_reduce 0 2000000000 float32 1 -1 2\njoin 1 1\n";
  const std::pair<std::string, double> cases[] = {
      {kAllReduce + kLargeGemm, overlapped},
      {kLargeGemm + kAllReduce, serial},
      {kAllReduce + "join 0 1\n" + kLargeGemm, serial},
      {kAllReduce + "sync_device\n" + kLargeGemm, serial},
      {kAllReduce + "op 1 0 update 0 2:float32:1x1:4 2:float32:1x1:4 >\n" + kLargeGemm, serial},
      {kLargeGemm + on_side, overlapped},
      {kLargeGemm + "record 5 0\nwait 1 5\n" + on_side, serial},
      {on_side + "record 5 1\nsync_event 5\n" + kLargeGemm, serial},
      {on_side + "sync 0\n" + kLargeGemm, overlapped}};
  for (const auto& [lines, wanted] : cases) EXPECT_NEAR(seconds_of(lines), wanted, 2e-4) << lines;
}

TEST(Record, GemmsOfSeveralStreamsShareOneGpu) {
  // Eight equal GEMMs take eight times as long as one, whichever streams they are on.
  std::string lines;
  for (int stream = 0; stream < 8; ++stream)
    lines += "op 1 " + std::to_string(stream) + kLargeGemm.substr(6);
  EXPECT_NEAR(seconds_of(lines), 8 * seconds_of(kLargeGemm), 1e-3);
}

TEST(Record, OneReplicaNeedsNoCollective) {
  EXPECT_NEAR(
      report_of(record_of(kLargeGemm + kAllReduce + "join 0 1\n"), "dgx-h100", 1).step_time.value(),
      seconds_of(kLargeGemm), 1e-6);
}

TEST(Record, GemmsKeepTheirFlopsWhenTheyAreThinOrSplit) {
  const Kernel thin = kernels_of("aten.bmm", "0:float16:104x1x512:1 0:float16:104x512x512:1 >")[0];
  EXPECT_TRUE(is_operator(thin.kind));
  EXPECT_EQ(flops_of(thin), Flops(2.0 * 104 * 512 * 512));
  const Kernel split = kernels_of("aten.mm", "0:float16:96x65536:1 0:float16:65536x96:1 >")[0];
  EXPECT_EQ(split.dims[3], 64);
  EXPECT_EQ(flops_of(split), Flops(2.0 * 96 * 96 * 65536));
  const Kernel experts = kernels_of(
      "aten._grouped_mm", "0:bfloat16:4096x64:1 0:bfloat16:8x64x32:1 > 0:bfloat16:4096x32:1")[0];
  EXPECT_EQ(experts.dims, (KernelDims{512, 32, 64, 8}));
}

// SAGAN's values are 8 times as wide as its queries: 2 x 64 x 64 x (16 + 128) FLOPs.
TEST(Record, ValuesMayBeFarWiderThanQueries) {
  const Kernel attention =
      kernels_of("aten._scaled_dot_product_efficient_attention",
                 "0:float32:1x1x64x16:1 0:float32:1x1x64x16:1 0:float32:1x1x64x128:1 >")[0];
  EXPECT_EQ(flops_of(attention), Flops(2.0 * 64 * 64 * 144));
}

// The model has 9 trained weights, so a rank that updates all 9 gathers something else.
TEST(Record, GatheredActivationsAreNoShardedState) {
  for (const int updated : {2, 9}) {
    const std::string weights = "1:float32:" + std::to_string(updated) + ":8";
    const std::string lines = "collective 1 all_gather 0 4000000 float32 0 -1 2\nop 1 0 update 0 " +
                              weights + " > " + weights + "\n";
    Record record = parse_record(record_of(lines, "aten.add_"), "");
    EXPECT_EQ(shards_state(record.ranks[0]), updated < 9);
    EXPECT_EQ(change_replicas(record, 16).empty(), updated < 9);
  }
}

TEST(Record, ConvolutionsOfAnyFormKeepTheirFlops) {
  const std::pair<std::string, double> cases[] = {
      {"0:float32:2x8x100:1 0:float32:16x4x5:1 > 0:float32:2x16x92:1 dilation=2 groups=2",
       2.0 * 2 * 16 * 92 * 4 * 5},
      {"0:float32:2x8x9x9:1 0:float32:16x8x3x1:1 > 0:float32:2x16x3x9:1 stride=3,1",
       2.0 * 2 * 16 * 27 * 8 * 3},
      {"0:float32:1x3x4x28x28:1 0:float32:8x3x2x14x14:1 > 0:float32:1x8x2x2x2:1 stride=2,14,14",
       2.0 * 8 * 8 * 3 * 2 * 196},
      {"0:float32:2x32x8x8:1 0:float32:64x32x2x2:1 > 0:float32:2x64x4x4:1 stride=2",
       2.0 * 2 * 64 * 16 * 32 * 4},
      {"0:float32:2x8x50:1 0:float32:8x4x16:1 > 0:float32:2x4x400:1 stride=8 transposed=1",
       2.0 * 2 * 8 * 50 * 4 * 16}};
  for (const auto& [tensors, flops] : cases) {
    const std::vector<Kernel> kernels = kernels_of("aten.convolution", tensors);
    ASSERT_EQ(kernels.size(), 1) << tensors;
    EXPECT_EQ(flops_of(kernels[0]), Flops(flops)) << tensors;
  }
}

TEST(Record, OtherOperatorsMoveTheBytesThatTheyTouch) {
  const auto bytes = [](const std::string& name, const std::string& tensors) {
    return bytes_of(kernels_of(name, tensors).at(0)).value();
  };
  EXPECT_EQ(bytes("aten.add_", "1:float32:8:32 2:float32:8:32 > 1:float32:8:32"), 96);
  EXPECT_EQ(bytes("aten.copy_", "1:float32:8:32 2:float32:8:32 > 1:float32:8:32"), 64);
  EXPECT_EQ(bytes("aten.embedding", "1:float32:9x8:288 2:int64:1:8 > 0:float32:1x8:32"), 72);
  EXPECT_TRUE(kernels_of("aten.empty_like", "1:float32:8:32 > 2:float32:8:32").empty());
}

TEST(Record, AStepWithoutGemmsHasThePrecisionOfItsActivations) {
  const std::string line = "op 1 0 forward 0 1:float32:8:32 > 2:float32:8:32\n";
  EXPECT_EQ(step_of(record_of(line, "aten.erf")).facts.precision_name, "fp32");
}

TEST(Record, AnUnknownKernelIsAWarning) {
  const std::string line = "op 1 0 forward 0 1:float32:8:32 > 2:float32:8:32\n";
  EXPECT_TRUE(step_of(record_of(line, "aten.erf")).facts.coded_warnings.empty());
  EXPECT_NE(
      step_of(record_of(line, "mamba.scan")).facts.coded_warnings.at(0).text.find("mamba.scan"),
      std::string::npos);
}

TEST(Record, AWarningsWordsCountOnlyWithoutStoredCodes) {
  const auto header_with = [](const std::string& members) {
    std::string text = record_of("");
    text.insert(text.find('{') + 1, R"("warnings": ["a.py:3: each step keeps 9 MiB"], )" + members);
    Record record = parse_record(text, "run.capture");
    complete_record(record);
    return record.ranks[0].header;
  };
  EXPECT_TRUE(header_with("").has_warning(kMemoryGrowthCode));
  const RankHeader coded = header_with(R"("warning_codes": ["cuda_graphs_not_captured"], )");
  EXPECT_TRUE(coded.has_warning(kCudaGraphsCode));
  EXPECT_FALSE(coded.has_warning(kMemoryGrowthCode));
}

TEST(Record, OperatorsWaitsAndCollectivesHaveTheirSources) {
  std::string text = record_of("text a.py:1\ntext a.py:2\nop 1 0 forward 0 > source=3\nsync 0\n" +
                               kAllReduce + "join 0 1\nempty_cache\n");
  text.insert(text.find('{') + 1, R"("sources": "2 3 2", "model_calls": ["a.py:9"], )");
  const RankRecord rank = parse_record(text, "run.capture").ranks[0];
  EXPECT_EQ(rank.text(std::get<RecordedOperator>(rank.step[0]).source), "a.py:2");
  EXPECT_EQ(rank.text(std::get<StreamCall>(rank.step[1]).source), "a.py:1");
  EXPECT_EQ(rank.text(std::get<RecordedTransfer>(rank.step[2]).source), "a.py:2");
  EXPECT_EQ(rank.sites.empty_cache.text, "a.py:1");
  EXPECT_EQ(rank.sites.model_calls.at(0).text, "a.py:9");
  EXPECT_NE(error_of(record_of("op 1 0 forward 0 > source=2\n")).find("a source from 0 to 1"),
            std::string::npos);
}

TEST(Record, ErrorsNameTheLineAndTheValue) {
  const std::pair<std::string, std::string> cases[] = {
      {"{}", "run.capture:1: is not a record"},
      {"stepcast-capture 2\n", "has format 2"},
      {record_of("free 3\n"), R"(run.capture:8: expected a storage from 1 to 2, found "3")"},
      {record_of("free 1\nfree 1\n"), "run.capture:9: storage 1 is free already"},
      {record_of("launch\n"), R"(found "launch")"},
      {record_of("op 1 0 forward 0 1:float32:8:32 >\n"), "run.capture:8: aten.mm has tensors of"},
      {record_of("collective 1 send 0 8 float32 0 1\n"), "cannot be repeated over all 8 ranks"},
      {record_of("").substr(0, record_of("").size() - 5), "rank 0 has no complete step"}};
  for (const auto& [text, wanted] : cases)
    EXPECT_NE(error_of(text).find(wanted), std::string::npos) << error_of(text);
}

}  // namespace
}  // namespace stepcast
