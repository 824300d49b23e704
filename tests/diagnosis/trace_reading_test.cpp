#include <gtest/gtest.h>

#include <set>

#include "sim/apps/interop/kineto/operator_kernels.h"
#include "sim/apps/judge/diagnosis/diagnosis.h"
#include "sim/base/printed.h"
#include "tests/diagnosis/traced_text.h"

namespace stepcast {
namespace {

std::string complete_event(const char* category, const std::string& name, int thread, double begin,
                           double time, const std::string& arguments = "") {
  return printed(R"({"ph": "X", "cat": "%s", "name": "%s", "tid": %d, "ts": %.3f, "dur": %.3f, )"
                 R"("args": {%s}},)",
                 category, name.c_str(), thread, begin, time, arguments.c_str());
}

std::string trace_with(const std::string& events, int rank = 0) {
  return printed(R"({"distributedInfo": {"rank": %d, "world_size": 2}, "traceEvents": [%s]})", rank,
                 events.c_str());
}

std::string error_of_trace(const std::string& text) {
  try {
    timeline_of_text(text);
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kInput);
    return error.what();
  }
  return "";
}

// Of 100 us, kernels compute in 0-30 and 90-100. A collective runs in 20-50 and a copy in 60-70.
TEST(TraceReading, EveryMomentCountsOnce) {
  const std::string text =
      trace_with(complete_event("kernel", "Cijk_Ailk_Bljk", 7, 0, 20) +
                 complete_event("kernel", "flash_fwd_kernel", 8, 10, 20) +
                 complete_event("kernel", "ncclDevKernel_AllReduce(ncclWork*)", 9, 20, 30) +
                 complete_event("gpu_memcpy", "Memcpy HtoD", 7, 60, 10, R"("GB/s": inf)") +
                 complete_event("Kernel", R"(a \"quoted\" \\)", 7, 90, 10));
  for (const std::size_t piece_bytes : {1, 2, 7, 4096}) {
    const TimeSplit split = timeline_of_text(text, piece_bytes).split;
    EXPECT_EQ(split.compute, 40);
    EXPECT_EQ(split.by_class, (std::array<Micros, kNumComputeClasses>{20, 10, 0, 0, 0, 10}));
    EXPECT_EQ(split.exposed_communication, 20);
    EXPECT_EQ(split.idle, 40);
    EXPECT_EQ(split.copying, 10);
  }
}

/// Returns the pairs of ranks that are matched in a ring of four stages. Each stage sends to the
/// next at the same three moments, or if `is_staggered`, one moment later than the stage before it.
std::set<std::pair<std::uint32_t, std::uint32_t>> matched_stages(bool is_staggered,
                                                                 bool names_peers) {
  std::vector<RankTimeline> traces;
  for (int rank = 0; rank < 4; ++rank) {
    std::string events;
    const auto add = [&](const char* name, const char* key, int sender, int peer) {
      const std::string arguments =
          printed(R"("Collective name": "%s", "%s": %d)", name, names_peers ? key : "Other", peer);
      for (int round = 0; round < 3; ++round)
        events += complete_event("kernel", "ncclDevKernel_SendRecv", 7 + peer,
                                 1000 * (round + (is_staggered ? sender : 0)), 10, arguments);
    };
    add("send", "Dst Rank", rank, (rank + 1) % 4);
    add("recv", "Src Rank", (rank + 3) % 4, (rank + 3) % 4);
    traces.push_back(timeline_of_text(trace_with(events, rank)));
  }
  std::set<std::pair<std::uint32_t, std::uint32_t>> pairs;
  const TracedRun run = join_traces(std::move(traces));
  for (const MatchedTransfer& meeting : run.meetings)
    pairs.insert(std::minmax(meeting.members.front().trace, meeting.members.back().trace));
  return pairs;
}

TEST(TraceReading, MessagesThatEndTogetherFindTheirPartners) {
  const std::set<std::pair<std::uint32_t, std::uint32_t>> ring = {{0, 1}, {1, 2}, {2, 3}, {0, 3}};
  EXPECT_EQ(matched_stages(/*is_staggered=*/false, /*names_peers=*/true), ring);
  EXPECT_EQ(matched_stages(/*is_staggered=*/true, /*names_peers=*/false), ring);
}

// The kernel's External id repeats its correlation, and happens to be that of another operator.
TEST(TraceReading, AKernelBelongsToTheOperatorThatLaunchedIt) {
  const auto product = [](double begin, int rows, int id) {
    return complete_event("cpu_op", "aten::mm", 1, begin, 10,
                          printed(R"("External id": %d, "Input Dims": [[%d, 8], [8, 16]], )"
                                  R"("Input type": ["c10::Half"], "Input Strides": [[1, 4], []])",
                                  id, rows));
  };
  const std::string ids = R"("External id": 5, "correlation": 5)";
  const RankTimeline trace = timeline_of_text(trace_with(
      product(0, 2, 5) +
      complete_event("cpu_op", "autograd::engine::evaluate_function: Mm", 1, 19, 12) +
      product(20, 4, 6) + complete_event("cuda_runtime", "cudaLaunchKernel", 1, 22, 2, ids) +
      complete_event("kernel", "unnamed", 7, 40, 9, ids)));
  ASSERT_EQ(trace.kernels.size(), 1U);
  EXPECT_EQ(to_text(trace.kernels[0].kernel), "gemm_wgrad(m=4, n=16, k=8, fp16)");
  EXPECT_EQ(trace.kernels[0].times, std::vector<double>{9});
  EXPECT_EQ(trace.split.by_class[0], 9);
}

// The annotation has a rank's shard of 1,000 bf16 elements, and the kernel only says SendRecv.
TEST(TraceReading, AnOlderTraceHasItsCollectivesInAnnotations) {
  const std::string id = R"("correlation": 1)";
  const RankTimeline trace = timeline_of_text(
      trace_with(complete_event("user_annotation", "nccl:_all_gather_base", 1, 0, 10,
                                R"("Input Dims": [[10, 100]], "Input type": ["c10::BFloat16"])") +
                 complete_event("cuda_runtime", "cudaLaunchKernel", 1, 2, 2, id) +
                 complete_event("kernel", "ncclKernel_SendRecv", 7, 20, 9, id)));
  EXPECT_EQ(trace.collectives.at(0), (TracedCollective{"all_gather", 4000, "", {0, 1}}));
}

// The GPU still works on an earlier step until 150, and ends two steps at 350.
TEST(TraceReading, KernelsOfEarlierStepsDoNotLengthenTheStep) {
  std::string events = complete_event("kernel", "gemm", 7, 50, 100);
  for (const int step : {0, 1}) {
    const std::string id = printed(R"("correlation": %d)", step);
    events +=
        complete_event("user_annotation", printed("ProfilerStep#%d", step), 1, 60 + 10 * step, 10) +
        complete_event("cuda_runtime", "cudaLaunchKernel", 1, 62 + 10 * step, 2, id) +
        complete_event("kernel", "gemm", 7, 150 + 100 * step, 100, id);
  }
  const Diagnosis diagnosis = diagnose(join_traces({timeline_of_text(trace_with(events))}));
  EXPECT_DOUBLE_EQ(diagnosis.measured.step_time.value(), 100e-6);
  EXPECT_DOUBLE_EQ(diagnosis.measured.compute.value(), 100e-6);
}

// Kernels from before the profile run until 300, while another stream prefetches a batch. The two
// traced steps then take 100 us each.
TEST(TraceReading, APrefetchDoesNotPullEarlierKernelsIntoTheStep) {
  const auto id = [](int number) { return printed(R"("correlation": %d)", number); };
  std::string events = complete_event("cuda_runtime", "cudaMemcpyAsync", 1, 1, 1, id(10)) +
                       complete_event("gpu_memcpy", "Memcpy HtoD", 8, 5, 5, id(10));
  for (const int old : {0, 1, 2})
    events += complete_event("kernel", "gemm", 7, 100 * old, 100, id(1 + old));
  for (const int step : {0, 1})
    events +=
        complete_event("user_annotation", printed("ProfilerStep#%d", step), 1, 100 * step, 100) +
        complete_event("cuda_runtime", "cudaLaunchKernel", 1, 20 + 100 * step, 2, id(11 + step)) +
        complete_event("kernel", "gemm", 7, 300 + 100 * step, 100, id(11 + step));
  const Diagnosis diagnosis = diagnose(join_traces({timeline_of_text(trace_with(events))}));
  EXPECT_DOUBLE_EQ(diagnosis.measured.step_time.value(), 100e-6);
}

TEST(TraceReading, AnAbbreviatedListOfRanksIsNotTheGroup) {
  const RankTimeline trace = timeline_of_text(R"({"traceEvents": [
      {"ph": "X", "cat": "kernel", "name": "ncclDevKernel_AllReduce", "ts": 0, "dur": 9, "args": {
       "In msg nelems": 8, "Group size": 64, "Process Group Name": "0",
       "Process Group Ranks": "[0, 1, ..., 63]"}}],
      "distributedInfo": {"rank": 0, "world_size": 64,
                          "pg_config": [{"pg_name": "0", "ranks": "[0, 1, ..., 63]"}]}})");
  EXPECT_EQ(trace.collectives.at(0).ranks.size(), 64U);
}

// Rank 0 computes for 10 ms and rank 1 for 16. Gloo then takes 2 ms, and the optimizer 1 ms.
TEST(TraceReading, OnACpuOperatorsComputeAndGlooCommunicates) {
  std::vector<RankTimeline> traces;
  for (const int rank : {0, 1}) {
    const double compute = 10000 + 6000 * rank;
    traces.push_back(timeline_of_text(trace_with(
        complete_event("cpu_op", "aten::linear", 1, 0, compute) +
            complete_event("cpu_op", "aten::addmm", 1, 5, compute - 10) +
            complete_event("cpu_op", "c10d::allreduce_", 1, compute, 10) +
            complete_event("user_annotation", "gloo:all_reduce", 2, compute, 18000 - compute) +
            complete_event("user_annotation", "Optimizer.step#SGD.step", 1, 18000, 1000) +
            complete_event("cpu_op", "aten::add_", 1, 18000, 1000),
        rank)));
  }
  const Diagnosis diagnosis = diagnose(join_traces(std::move(traces)));
  EXPECT_DOUBLE_EQ(diagnosis.measured.compute.value(), 11e-3);
  EXPECT_DOUBLE_EQ(diagnosis.measured.exposed_communication.value(), 8e-3);
  ASSERT_EQ(diagnosis.causes.size(), 2U);
  EXPECT_EQ(diagnosis.causes[0].key, "slow_rank");
  EXPECT_NEAR(diagnosis.causes[0].cost.value(), 6e-3, 1e-5);
  EXPECT_NEAR(diagnosis.causes[1].cost.value(), 2e-3, 1e-5);
}

// Each of five steps loads data for 1 s and then runs 120,000 kernels. Four steps fit into the
// graph.
TEST(TraceReading, ALongTraceIsPricedOnItsFirstSteps) {
  TraceEvents events{.process = {.file = "long.json", .device = {}, .groups = {}, .warnings = {}},
                     .names = {{"gemm"}, {"load", EventRole::kDataLoading}},
                     .arguments = {},
                     .host = {},
                     .device = {}};
  for (std::uint32_t step = 0; step < 5; ++step) {
    const Micros begin = 2.2e6 * step;
    events.names.push_back({"ProfilerStep#" + std::to_string(step), EventRole::kStep});
    events.host.push_back({.begin = begin, .end = begin + 2.2e6, .name = 2 + step});
    events.host.push_back({.begin = begin, .end = begin + 1e6, .name = 1});
    for (int i = 0; i < 120'000; ++i)
      events.device.push_back({.begin = begin + 1e6 + 10 * i,
                               .end = begin + 1e6 + 10 * (i + 1),
                               .track = 1,
                               .kind = EventKind::kKernel});
  }
  std::vector<RankTimeline> traces;
  traces.push_back(timeline_of(std::move(events)));
  const TracedRun run = join_traces(std::move(traces));
  EXPECT_EQ(run.traces[0].ops.size(), 480'000U);
  EXPECT_DOUBLE_EQ(measured_split(run, run.traces[0]).step_time.value(), 2.2);
  EXPECT_NEAR(data_loading(run).cost.value(), 1, 1e-4);
}

TEST(TraceReading, NamesMatchAsWholeWords) {
  using enum KernelClass;
  const std::pair<const char*, KernelClass> kernels[] = {
      {"void transformer_engine::HadamardAmaxTmaKernel<bf16>(int)", kOther},
      {"multi_tensor_apply_kernel<TensorListMetadata<2>, CopyFunctor<float>>", kOther},
      {"multi_tensor_apply_kernel<FusedAdamMathFunctor<float>>", kOptimizer},
      {"aten::_fused_adamw_", kOptimizer},
      {"aten::_foreach_lerp_", kOptimizer},
      {"deep_epilogue", kOther},
      {"triton_poi_fused_convolution_relu_0", kOther},
      {"triton_poi_fused__scaled_dot_product_flash_attention_2", kOther},
      {"triton_tem_fused_mm_0", kGemm},
      {"triton_tem_fused__to_copy_addmm_native_layer_norm_t_9", kGemm},
      {"kOptimizerStatic8bit2StateBlockwise<float, 0, 256, 1>", kOptimizer},
      {"convert_lambda", kOther},
      {"ampere_bf16_s16816gemm_bf16_128x128_ldg8_tn", kGemm},
      {"gemv2T_kernel_val", kGemm},
      {"gemmSN_NN_kernel", kGemm},
      {"Cijk_Alik_Bljk_BBS_BH", kGemm},
      {"aten::mm", kGemm},
      {"sm90_xmma_fprop_implicit_gemm_bf16", kConvolution},
      {"aten::conv2d", kConvolution},
      {"cudnn_train_volta_scudnn_128x128_stridedB_splitK_medium_nn_v1", kConvolution},
      {"void fbgemm_gpu::permute_2D_lengths_kernel<int>(int)", kOther},
      {"_ZN5flash16flash_fwd_kernelI", kAttention},
      {"bwd_kernel_dk_dv", kAttention},
      {"bwd_kernel_dq.kd", kAttention},
      {"cuApplyRMSNorm", kNorm},
      {"cudnn::bn_fw_tr_1C11_kernel_NCHW", kNorm},
      {"ncclDevKernel_AllReduce_Sum_bf16_RING_LL", kCommunication}};
  for (const auto& row : kernels) EXPECT_EQ(class_of_kernel(row.first), row.second) << row.first;
  for (const char* name : {"get_batch", "data_loading", "data/dataloader.py(7): __next__",
                           "trainer.py(1): get_batch_samples", "get_batch_on_this_tp_rank"})
    EXPECT_EQ(role_of_event(name), EventRole::kDataLoading) << name;
  for (const char* name : {"trainer.py(1): get_batch_loss_metrics", "target_batch", "metadata_load",
                           "offload_data", "dataloader_test.py(3): train"})
    EXPECT_EQ(role_of_event(name), EventRole::kNone) << name;
  EXPECT_EQ(collective_in_name("c10d::_allgather_base_"), "all_gather");
  EXPECT_EQ(direction_in_name("ncclDevKernel_SendRecv"), 0);
  EXPECT_EQ(element_bytes("c10::BFloat16"), 2);
}

TEST(TraceReading, ASpanThatLaunchesGemmsIsNoDataLoading) {
  for (const std::string kernel : {"gemm", "copy"}) {
    const RankTimeline trace = timeline_of_text(R"([
        {"ph": "X", "cat": "user_annotation", "name": "next_batch", "pid": 1, "tid": 1,
         "ts": 0, "dur": 900},
        {"ph": "X", "cat": "cuda_runtime", "name": "cudaLaunchKernel", "pid": 1, "tid": 1,
         "ts": 800, "dur": 5, "args": {"correlation": 1}},
        {"ph": "X", "cat": "kernel", "pid": 0, "tid": 7, "ts": 810, "dur": 50,
         "args": {"correlation": 1}, "name": ")" +
                                                kernel + R"("}])");
    bool loads = false;
    for (const HostSpan& span : trace.spans) loads |= span.activity == HostActivity::kDataLoading;
    EXPECT_EQ(loads, kernel == "copy");
  }
}

TEST(TraceReading, AnOperatorIsNotTakenForOneOfAnotherShape) {
  EventArguments inputs;
  inputs.input_types = R"(["float"])";
  inputs.input_dims = "[[8,16,32],[],[16,32]]";
  EXPECT_TRUE(kernels_of_operator("aten::native_layer_norm", inputs, false).kernels.empty());
  inputs.input_dims = "[[1,8,64,192],[1,8,64,192],[1,8,64,128]]";
  inputs.concrete_inputs = R"(["","","","","","","True"])";
  const auto latent =
      kernels_of_operator("aten::_scaled_dot_product_cudnn_attention", inputs, false);
  EXPECT_EQ(latent.kernels.at(0).dims, (KernelDims{1, 8, 8, 64, 64, 192, 128}));
}

TEST(TraceReading, AnUnevenAllToAllHasTheSizeOfItsLargestRank) {
  const auto rank = [](int number, const std::string& elements) {
    const std::string size = R"("dtype": "Half", "In msg nelems": )" + elements;
    return timeline_of_text(
        trace_with(complete_event("kernel", "ncclAllToAll", 7, 0, 9, size), number));
  };
  const TracedRun run = join_traces({rank(0, "10"), rank(1, "500")});
  EXPECT_EQ(run.collective(run.meetings.at(0)).bytes, 1000);
}

TEST(TraceReading, ProfilerStepsThatMarkMicrobatchesGetAWarning) {
  std::string events = complete_event("user_annotation", "Optimizer.step#SGD.step", 1, 18, 1);
  for (const int step : {0, 1})
    events +=
        complete_event("user_annotation", printed("ProfilerStep#%d", step), 1, 10 * step, 10) +
        complete_event("kernel", "gemm", 7, 10 * step, 5);
  const RankTimeline trace = timeline_of_text(trace_with(events));
  EXPECT_EQ(join_traces({trace}).warnings.at(0).code, "steps_without_optimizer");
  EXPECT_TRUE(join_traces({trace}, 1).warnings.empty());
}

TEST(TraceReading, UnmatchedMessagesOfDifferentRanksDoNotAddUp) {
  const auto rank = [](int number) {
    const double begin = 1e6 * number;
    return timeline_of_text(
        trace_with(complete_event("kernel", "gemm", 7, begin, 1000) +
                       complete_event("kernel", "ncclKernel_SendRecv", 7, begin + 1000, 8000),
                   number));
  };
  EXPECT_EQ(diagnose(join_traces({rank(0), rank(1)})).causes.at(0).evidence.at(0),
            "In each step, sendrecv takes 8.00 ms.");
}

TEST(TraceReading, ErrorsNameTheFileAndThePlace) {
  EXPECT_TRUE(error_of_trace(R"({"traceEvents": [{"ph" "X"}]})")
                  .starts_with("trace.json: is not JSON at byte 24"));
  EXPECT_NE(error_of_trace(R"({"traceEvents": [{"ph": "X)").find("ends in the middle"),
            std::string::npos);
  EXPECT_NE(error_of_trace(R"({"nodes": []})").find("no list \"traceEvents\""), std::string::npos);
  EXPECT_NE(error_of_trace(R"([{"ph": "X", "cat": "kernel", "ts": NaN}])").find("ts = \"NaN\""),
            std::string::npos);
}

TEST(TraceReading, TwoTracesOfOneRankAreRejected) {
  const RankTimeline trace =
      timeline_of_text(trace_with(complete_event("kernel", "gemm", 7, 0, 1)));
  EXPECT_THROW(join_traces({trace, trace}), Error);
}

// The last prof.step() of a loop opens a step that holds only the code after the loop.
TEST(TraceReading, TheStepAfterTheLoopIsNoTrainingStep) {
  const auto mark = [](int step) {
    return complete_event("user_annotation", printed("ProfilerStep#%d", step), 1, 10 * step, 10);
  };
  const auto train = [&](int step) {
    return mark(step) +
           complete_event("cpu_op", "aten::mm", 1, 10 * step + 1, 5,
                          R"("Input Dims": [[8, 8], [8, 8]], "Input type": ["float", "float"])") +
           complete_event("user_annotation", "Optimizer.step#SGD.step", 1, 10 * step + 8, 1);
  };
  EXPECT_EQ(timeline_of_text(trace_with(train(0) + mark(1))).kernels.at(0).times.size(), 1U);
  const std::string logged =
      train(0) + train(1) + mark(2) + complete_event("cpu_op", "aten::sum", 1, 21, 1);
  EXPECT_EQ(join_traces({timeline_of_text(trace_with(logged))}).warnings.at(0).code,
            "incomplete_step");
  EXPECT_EQ(timeline_of_text(trace_with(logged)).steps.size(), 2U);
  EXPECT_EQ(
      timeline_of_text(trace_with(logged)).steps_end - timeline_of_text(trace_with(logged)).begin,
      20);
  EXPECT_EQ(timeline_of_text(trace_with(logged)).split.compute, 10);
  // Without an optimizer, the number of kernels shows whether the last step is complete.
  for (const int kernels : {7, 9}) {
    std::string events = mark(0) + mark(1) + mark(2);
    for (int i = 0; i < kernels; ++i) {
      const int step = i / 3;
      events += complete_event("cpu_op", "aten::sum", 1, 10 * step + 2 * (i % 3) + 1, 1);
    }
    EXPECT_EQ(std::ssize(timeline_of_text(trace_with(events)).steps), kernels / 3);
    events += complete_event("user_annotation", "Optimizer.step#SGD.step", 1, 20, 8);
    EXPECT_EQ(timeline_of_text(trace_with(events)).steps.size(), 3U);
  }
}

}  // namespace
}  // namespace stepcast
