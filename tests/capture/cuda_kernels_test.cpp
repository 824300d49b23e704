// The kernels that a recorded operator launches on a GPU, and their times.
#include <gtest/gtest.h>

#include "sim/capture/cuda/cpu_time.h"
#include "sim/capture/other_replicas.h"
#include "sim/capture/recorded_kernels.h"
#include "sim/compute/cuda_kernel.h"
#include "sim/compute/operator_kernel.h"
#include "tests/capture/written_records.h"

namespace stepcast {
namespace {

std::string classes_of(const std::string& name, const std::string& tensors) {
  std::string names;
  for (const Kernel& kernel : kernels_of("aten." + name, tensors)) {
    if (!names.empty()) names += ' ';
    names += is_operator(kernel.kind)
                 ? kCudaKernelNames[model_index(work_of_operator(kernel).cuda_kernel)]
                 : info(kernel.kind).name;
  }
  return names;
}

std::string calls_of(int count, const std::string& tensors, int name = 1) {
  std::string lines;
  while (count-- > 0) lines += "op " + std::to_string(name) + " 0 forward 0 " + tensors + "\n";
  return lines;
}

struct Launch {
  std::string name, tensors, classes;
};

void expect_launches(const std::vector<Launch>& cases) {
  for (const auto& [name, tensors, classes] : cases)
    EXPECT_EQ(classes_of(name, tensors), classes) << name << " " << tensors;
}

TEST(CudaKernels, ElementwiseKernelsFollowTypesAndStrides) {
  // Each storage has 512 bytes, so a strided tensor of that size is a permutation.
  const std::string fp32 = "1:float32:4x4x8:512", bf16 = "2:bfloat16:4x4x8:256";
  expect_launches({{"add", fp32 + " " + fp32 + " > " + fp32, "vectorized"},
                   {"add", fp32 + ":s " + fp32 + ":s > " + fp32 + ":s", "vectorized"},
                   {"mul", fp32 + " 0:float32::4 > " + fp32, "vectorized"},
                   {"mul", fp32 + " 2:float32::4 > " + fp32, "strided"},
                   {"neg", bf16 + ":s > " + bf16, "strided"},
                   {"add", fp32 + " 2:float32:8:32 > " + fp32, "strided"},
                   {"add", fp32 + " 2:bfloat16:8:16 > " + fp32, "strided_cast"},
                   {"add", fp32 + " " + bf16 + " > " + fp32, "unrolled"},
                   {"_to_copy", bf16 + " > " + fp32, "unrolled"},
                   {"_to_copy", fp32 + " > " + bf16, "vectorized"},
                   {"clone", fp32 + ":t > " + fp32, "transposing"},
                   {"gelu", bf16 + " > " + bf16, "transcendental"},
                   {"sum", fp32 + " > 2:float32:8:32", "reduction"}});
}

TEST(CudaKernels, OperatorsHideLaunches) {
  const std::string x = "1:float32:16x8:512", mask = " 2:bool:8:8";
  expect_launches({{"masked_fill", x + mask + " > " + x, "vectorized strided"},
                   {"masked_fill_", x + mask + " > " + x, "strided"},
                   {"slice_backward", "2:float32:16x4:256 > " + x, "vectorized strided"},
                   {"_softmax_backward_data", x + " " + x + " > " + x, "vectorized warp_softmax"},
                   {"_log_softmax_backward_data", x + " " + x + " > " + x, "warp_softmax"},
                   {"native_layer_norm", x + ":t > " + x, "transposing layer_norm"}});
}

TEST(CudaKernels, OnlyTheLeadingDimensionsOfAGemmNeedAlignment) {
  expect_launches({{"mm", "0:float16:333x768:1 0:float16:768x1024:1:t >", "gemm_forward"},
                   {"mm", "0:float16:768x333:1:t 0:float16:333x1024:1 >", "gemm_forward"},
                   {"mm", "0:float16:768x333:1 0:float16:333x1024:1 >", "odd_gemm"},
                   {"mm", "0:float16:512x768:1 0:float16:768x30522:1:t >", "unaligned_gemm"},
                   {"mm", "0:float32:512x768:1 0:float32:768x50257:1:t >", "gemm_forward"},
                   {"bmm", "0:float32:1x512x768:1 0:float32:1x768x768:1 >", "gemm_forward"}});
}

TEST(CudaKernels, ConvolutionsConvertTheirLayoutUnlessTheyAreGemms) {
  const auto with = [](const std::string& weight, const std::string& images) {
    return "1:float16:" + images + " 2:float16:" + weight + ":1 > 1:float16:" + images;
  };
  expect_launches(
      {{"convolution", with("64x64x3x3", "8x64x56x56:1"), "layout_conversion implicit_gemm"},
       {"convolution", with("64x64x3x3", "8x64x56x56:1:c"), "implicit_gemm"},
       {"convolution", with("16x16x3x3", "8x16x56x56:1:c"), "narrow_implicit_gemm"},
       {"convolution", with("64x64x1x1", "8x64x56x56:1"), "gemm_forward"},
       {"convolution", with("64x64x1x1", "8x64x7x7:1"), "layout_conversion gemm_forward"},
       {"convolution", with("64x1x3x3", "8x64x56x56:1") + " groups=64", "depthwise_convolution"}});
}

TEST(CudaKernels, AMaskLeavesTheFastAttentionKernels) {
  const std::string q = "1:float16:2x8x512x64:1 ", qkv = q + q + q,
                    mask = "2:float16:2x8x512x512:1 ";
  expect_launches({{"_scaled_dot_product_cudnn_attention", qkv + ">", "flash_attention_forward"},
                   {"_scaled_dot_product_cudnn_attention", qkv + mask + ">", "masked_attention"},
                   {"_scaled_dot_product_efficient_attention", qkv + ">", "efficient_attention"},
                   {"_scaled_dot_product_efficient_attention_backward", q + qkv + mask + ">",
                    "efficient_attention_backward"}});
}

TEST(CudaKernels, AttentionsOutputIsNoMaskIfTheHeadIsAsLongAsTheSequence) {
  const std::string q = "1:float16:2x8x128x128:1 ", saved = q + q + q + q + q;
  expect_launches(
      {{"_scaled_dot_product_cudnn_attention_backward", saved + ">", "flash_attention_backward"},
       {"_scaled_dot_product_cudnn_attention_backward", saved + q + ">", "masked_attention"}});
}

TEST(CudaKernels, ASlidingWindowNeedsNoCausalMask) {
  const std::string q = "1:float16:1x1024x1x64:1 ", qkv = q + q + q;
  for (const auto& [left, right] : {std::pair{64, 64}, {-1, 0}, {300, -1}, {-1, -1}, {2000, 500}}) {
    double scores = 0;
    for (int i = 0; i < 1024; ++i)
      scores +=
          (left < 0 ? i : std::min(i, left)) + 1 + std::min(1023 - i, right < 0 ? 1023 : right);
    const auto kernels = kernels_of("aten._flash_attention_forward",
                                    qkv + "> window_size_left=" + std::to_string(left) +
                                        " window_size_right=" + std::to_string(right));
    EXPECT_NEAR(flops_of(kernels.at(0)).value() / (4 * 64), scores, 1024) << left;
  }
}

TEST(CudaKernels, OnlyFlashAttentionEndsItsDiagonalAtTheLastKey) {
  const std::string k = "1:float16:1x1x1024x64:1 ", qkv = "1:float16:1x1x128x64:1 " + k + k;
  const auto scores = [&](const std::string& backend) {
    const auto kernels =
        kernels_of("aten._scaled_dot_product_" + backend + "_attention", qkv + "> is_causal=1");
    return flops_of(kernels.at(0)).value() / (4 * 64);
  };
  EXPECT_EQ(scores("efficient"), 128 * 64);
  EXPECT_EQ(scores("cudnn"), 128 * 64);
  EXPECT_EQ(scores("flash"), 128 * (1024 - 64));
}

TEST(CudaKernels, UnevenPackedSequencesKeepTheirScores) {
  // Sequences of 800 and 200 tokens have 680,000 scores, or 680 for each token.
  const std::string q = "1:float16:1000x1x64:1 ";
  const auto kernels =
      kernels_of("aten._flash_attention_forward", q + q + q + "> max_q=680 max_k=680");
  EXPECT_NEAR(flops_of(kernels.at(0)).value() / (4 * 64), 680'000, 1000);
}

TEST(CudaKernels, FusedAdamWritesGradientsOnlyToUnscaleThem) {
  const std::string x = "1:float32:128:512 ", lists = x + "2:float32:128:512 " + x + x;
  const auto passes = [&](const std::string& scalars) {
    return bytes_of(kernels_of("aten._fused_adamw_", lists + scalars + " > " + lists + "amsgrad=0")
                        .at(0))
               .value() /
           512;
  };
  EXPECT_EQ(passes("1:float32::4"), 4 + 3);
  EXPECT_EQ(passes("1:float32::4 1:float32::4 1:float32::4"), 4 + 4);
}

TEST(CudaKernels, OperatorsAreNotMistakenForPlainCopies) {
  EXPECT_TRUE(has_uncounted_arithmetic("aten._trilinear"));
  EXPECT_TRUE(has_uncounted_arithmetic("aten._euclidean_dist"));
  EXPECT_EQ(traffic_rule_of("aten.index_copy_").reads, TrafficRule::Reads::kScattered);
}

TEST(CudaKernels, DdpsBroadcastOfBuffersIsNoSharding) {
  for (const std::string category : {"activations", "parameters"}) {
    const std::string lines =
        "alloc 3 65536 0 " + category + " 0 1 0\ncollective 1 broadcast 0 65536 float32 0 -1 3\n";
    EXPECT_EQ(shards_state(parse_record(record_of(lines), "").ranks[0]), category == "parameters");
  }
}

TEST(CudaKernels, AnEmbeddingBagReadsOnlyItsRows) {
  const auto kernels = kernels_of("aten._embedding_bag",
                                  "1:float32:1000000x64:256000000 2:int64:100:800 2:int64:10:80 > "
                                  "2:float32:10x64:2560");
  EXPECT_EQ(bytes_of(kernels.at(0)).value(), 100 * 64 * 4 + 800 + 80 + 2560);
}

TEST(CudaKernels, AGroupedGemmHasTwoFp4ValuesInEachElement) {
  for (const char* name : {"aten._scaled_grouped_mm", "aten._scaled_grouped_mm_v2"}) {
    const auto kernels = kernels_of(
        name, "1:float4_e2m1fn_x2:512x64:1 2:float4_e2m1fn_x2:4x64x256:1 > 2:bfloat16:512x256:1");
    EXPECT_EQ(flops_of(kernels.at(0)).value(), 2 * 512 * 128 * 256) << name;
  }
}

TEST(CudaKernels, TheRanksOfAContextRingAreOneStage) {
  std::string text;
  for (int rank = 0; rank < 4; ++rank) {
    std::string own = record_of(
        "collective 1 all_gather 1 64 float32 0 -1\ncollective 2 all_reduce 2 64 float32 0 -1\n");
    own.replace(own.find(": 0") + 2, 1, std::to_string(rank));
    own.insert(own.find("text "), std::string("group context ") + (rank < 2 ? "0 1" : "2 3") +
                                      "\ngroup pipeline " + (rank % 2 == 0 ? "0 2\n" : "1 3\n"));
    text += own.substr(rank == 0 ? 0 : own.find("rank"));
  }
  const StepFacts facts = step_of(text).facts;
  EXPECT_EQ(facts.plan, "cp 2, pp 2, dp 2");
  EXPECT_EQ(facts.parameters, 2 * 9);
}

const std::string kLargeCopy =
    "1:bfloat16:1000000000:2000000000 > 2:bfloat16:1000000000:2000000000";
const std::string kLargeBroadcast = "2:bfloat16::2 " + kLargeCopy;
const std::string kTinyProduct = "1:float32:1x1:4 2:float32:1x1:4 > 1:float32:1x1:4";
const std::string kSquareGemm = "0:bfloat16:8192x8192:1 0:bfloat16:8192x8192:1 >";

TEST(CudaKernels, MoreBandwidthHelpsOnlyVectorizedKernels) {
  const auto gain = [](const std::string& tensors) {
    const std::string record = record_of(calls_of(1, tensors), "aten.mul");
    return report_of(record).step_time / report_of(record, "dgx-h200").step_time;
  };
  // An H200 has the SMs of an H100, and 1.43 times its bandwidth.
  EXPECT_GT(gain(kLargeCopy), 1.3);
  EXPECT_LT(gain(kLargeBroadcast), 1.03);
}

TEST(CudaKernels, GemmsKeepTheBoostClockAmongMemoryBoundKernels) {
  const std::string copies = calls_of(40, kLargeCopy, 2), names = "aten.mm\ntext aten.clone";
  const double alone = seconds_of(calls_of(10, kSquareGemm));
  const double mixed =
      seconds_of(calls_of(10, kSquareGemm) + copies, names) - seconds_of(copies, names);
  EXPECT_NEAR(alone / mixed, 1.19, 0.02);  // 1 + burst_gain of h100.json
}

TEST(CudaKernels, PageableMemoryIsSlowerThanPinned) {
  const std::string upload = "op 1 0 forward 0 > 1:uint8:11000000000:11000000000";
  const double pinned = 11 / (0.82 * 63);  // The link of dgx-h100 has 63 GB/s.
  EXPECT_NEAR(seconds_of(upload + "\nsync 0\n", "host_to_device"), 1, 1e-3);
  EXPECT_NEAR(seconds_of(upload + " pinned=0\n", "host_to_device"), 1, 1e-3);
  EXPECT_NEAR(seconds_of(upload + "\n", "host_to_device"), pinned, 1e-3);
  EXPECT_NEAR(seconds_of(upload + " pinned=1\nsync 0\n", "host_to_device"), pinned, 1e-3);
}

TEST(CudaKernels, TheCpuTimeFollowsTheOperatorAndItsModules) {
  EXPECT_NEAR(seconds_of(calls_of(1000, kTinyProduct), "aten.mul"), 1000 * 13e-6, 1e-4);
  EXPECT_NEAR(seconds_of(calls_of(1000, kTinyProduct), "aten.mm"), 3000 * 13e-6, 1e-4);
  const double module = cpu_time_between("h.1.up", "h.1.down");
  std::string lines;
  for (int i = 0; i < 1000; ++i)
    lines += (i % 2 == 0 ? "op 1 0 forward 2 " : "op 1 0 forward 3 ") + kTinyProduct + "\n";
  EXPECT_NEAR(seconds_of(lines, "aten.mul\ntext up\ntext down"), 1000 * (1 + module) * 13e-6, 1e-4);
  EXPECT_GT(module, 0);
  EXPECT_EQ(cpu_time_between("h.1.up", "h.1"), 0);
  EXPECT_EQ(cpu_time_between("h.1", "h.1.up"), module);
  EXPECT_EQ(cpu_time_between("h.1", "h.10.mlp.up"), 3 * module);
}

TEST(CudaKernels, WellKnownKernelsHaveTheNarrowestInterval) {
  const auto sigma = [](const std::string& name, const std::string& tensors) {
    return report_of(record_of(calls_of(100, tensors), name)).input_sigma;
  };
  EXPECT_GT(sigma("aten.mul", kLargeBroadcast), 1.3 * sigma("aten.mm", kSquareGemm));
  EXPECT_GT(sigma("aten.mul", kTinyProduct), sigma("aten.mul", kLargeBroadcast));
}

TEST(CudaKernels, ReleasedRecordsGetTheAttentionThatPyTorchChooses) {
  const auto report = [](const std::string& backend, const std::string& steps) {
    const std::string q = "1:float16:8x32x4096x128:1 ";
    std::string record =
        record_of(calls_of(1, q + q + q + "> call=0"),
                  "aten._scaled_dot_product_" + backend + "_attention\ncall 5d41402abc4b2a76 {}");
    return report_of(record.insert(record.find('{') + 1, R"("torch": "2.10.0", )" + steps));
  };
  const Report flash = report("flash", ""), released = report("cudnn", "");
  EXPECT_EQ(released.step_time, flash.step_time);
  EXPECT_EQ(released.facts->coded_warnings.size(), flash.facts->coded_warnings.size() + 1);
  EXPECT_LT(report("cudnn", R"("steps": 3, )").step_time, flash.step_time * 0.8);
}

}  // namespace
}  // namespace stepcast
