
#include <dlfcn.h>
#include <gtest/gtest.h>

#include <string>
#include <tuple>

#include "sim/base/error.h"
#include "tests/bench/cuda/dense_attention.h"

namespace stepcast::cuda {
namespace {

using bench::dense_tensors;

struct Device {
  const char* name;
  int capability, multiprocessors, shared_memory, second_cache;  ///< bytes of a block and of L2
};
/// [CUDA C++ Programming Guide 13.0, table 30; A100, H200 and B200 datasheets.]
constexpr Device kDevices[] = {{"A100", 800, 108, 166912, 40 << 20},
                               {"H200", 900, 132, 232448, 60 << 20},
                               {"B200", 1000, 148, 232448, 126 << 20}};

CudnnDescriptor properties(const Device& device) {
  const auto field = [](const char* name, std::int64_t value) {
    return std::string(",\"") + name + "\":" + std::to_string(value);
  };
  return properties_from_json(
      R"({"maxGridSize":[2147483647,65535,65535],"maxBlockSize":[1024,1024,64])" +
      field("regsPerBlock", 65536) + field("multiProcessorCount", device.multiprocessors) +
      field("warpSize", 32) + field("maxSharedMemoryPerBlock", 49152) +
      field("maxSharedMemoryPerBlockOptin", device.shared_memory) +
      field("reservedSharedMemoryPerBlock", 1024) + field("maxRegistersPerSM", 65536) +
      field("maxCtasPerSM", 32) + field("maxThreadsPerBlock", 1024) +
      field("maxThreadsPerSM", 2048) + field("pciDeviceId", 0) + field("isTccDriver", 0) +
      field("supportCoopLaunch", 1) + field("totalGlobalMem", std::int64_t{80} << 30) +
      field("smClockRateKHz", 1500000) + field("memClockRateKHz", 2500000) +
      field("l2CacheSize", device.second_cache) + field("cudaDeviceId", 0) +
      field("deviceVer", device.capability) + field("driverVer", 13000) + ",\"deviceName\":\"" +
      device.name + "\"}");
}

/// cuDNN looks for the driver's library before it names an engine, though it asks it nothing then:
/// where there is no driver, the toolkit's stand-in of the same name will do.
bool driver_is_loaded() {
  return dlopen("libcuda.so.1", RTLD_NOW | RTLD_GLOBAL) != nullptr ||
         dlopen(STEPCAST_CUDA_DRIVER_STUB, RTLD_NOW | RTLD_GLOBAL) != nullptr;
}

void PrintTo(const Device& device, std::ostream* out) { *out << device.name; }

using Parameters = std::tuple<Device, int, int, int>;  ///< heads of keys, head_dim, tokens

class CudnnAttentionGraph : public testing::TestWithParam<Parameters> {};

AttentionShape shape_of(const Parameters& parameters) {
  const auto& [device, kv_heads, head_dim, tokens] = parameters;
  return {.batch = 2,
          .heads = 32,
          .kv_heads = kv_heads,
          .queries = tokens,
          .keys = tokens,
          .head_dim = head_dim,
          .causal = true,
          .scale = 0.125F};
}

TEST_P(CudnnAttentionGraph, IsKnownToCudnnForwardAndBackward) {
  if (!driver_is_loaded()) GTEST_SKIP() << "neither a driver nor the toolkit's stand-in of it";
  const AttentionShape shape = shape_of(GetParam());
  EXPECT_GT(attention_forward_graph(shape, dense_tensors(shape))
                .choose(properties(std::get<0>(GetParam()))),
            0);
  EXPECT_GT(attention_backward_graph(shape, dense_tensors(shape))
                .choose(properties(std::get<0>(GetParam()))),
            0);
}

INSTANTIATE_TEST_SUITE_P(Shapes, CudnnAttentionGraph,
                         testing::Combine(testing::ValuesIn(kDevices), testing::Values(32, 8),
                                          testing::Values(64, 128), testing::Values(2048, 8192)),
                         [](const auto& shape) {
                           return std::string(std::get<0>(shape.param).name) + "KeysOf" +
                                  std::to_string(std::get<1>(shape.param)) + "HeadsOf" +
                                  std::to_string(std::get<2>(shape.param)) + "Tokens" +
                                  std::to_string(std::get<3>(shape.param));
                         });

// As live runs have it: heads inside one projection of all three, with and without a mask.
TEST_P(CudnnAttentionGraph, IsKnownToCudnnInsideAProjectionOfAllThree) {
  if (!driver_is_loaded()) GTEST_SKIP() << "neither a driver nor the toolkit's stand-in of it";
  AttentionShape shape = shape_of(GetParam());
  const std::int64_t width = (shape.heads + 2 * shape.kv_heads) * shape.head_dim;
  AttentionTensors tensors = dense_tensors(shape);
  tensors.q = tensors.k = tensors.v = {nullptr, shape.keys * width, width, shape.head_dim};
  for (const bool causal : {true, false})
    for (const cudnnDataType_t type : {CUDNN_DATA_BFLOAT16, CUDNN_DATA_HALF}) {
      shape.causal = causal, tensors.type = type;
      EXPECT_GT(attention_forward_graph(shape, tensors).choose(properties(std::get<0>(GetParam()))),
                0);
    }
}

/// Returns cuDNN's objection to one pass of an attention, or nothing if it names an engine.
std::string objection(const Device& device, const AttentionShape& shape, bool has_documents,
                      bool backward) {
  AttentionTensors tensors = dense_tensors(shape);
  if (has_documents)
    tensors.documents = PackedDocuments{.offsets = [](bool, std::int64_t) { return nullptr; }};
  try {
    (backward ? attention_backward_graph(shape, tensors) : attention_forward_graph(shape, tensors))
        .choose(properties(device));
    return "";
  } catch (const Error& error) {
    return error.what();
  }
}

TEST(CudnnGraph, HasEnginesForTheMasksAndHeadSizesThatTheProfilerTimes) {
  if (!driver_is_loaded()) GTEST_SKIP() << "neither a driver nor the toolkit's stand-in of it";
  struct Variant {
    const char* name;
    std::int64_t kv_heads = 8, queries = 4096, head_dim = 128, value_dim = 0, window = 0;
    bool causal = true, has_documents = false;
  };
  const Variant variants[] = {
      {.name = "no mask", .causal = false},
      {.name = "sliding window", .window = 1024},
      {.name = "fewer queries than keys", .queries = 1024},
      {.name = "fewer queries in a window", .queries = 1024, .window = 512},
      {.name = "documents", .has_documents = true},
      {.name = "documents in a window", .window = 1024, .has_documents = true},
      {.name = "documents with fewer queries", .queries = 1024, .has_documents = true},
      {.name = "MLA", .kv_heads = 32, .head_dim = 192, .value_dim = 128},
      {.name = "head size 256", .head_dim = 256}};
  for (const Device& device : {kDevices[1], kDevices[2]})
    for (const Variant& variant : variants)
      for (const bool backward : {false, true}) {
        // cuDNN 9.19 has no such kernel for Blackwell, so the profiler lists it as not timed.
        if (backward && variant.head_dim == 256 && device.capability >= 1000) continue;
        const AttentionShape shape{.batch = 3,
                                   .heads = 32,
                                   .kv_heads = variant.kv_heads,
                                   .queries = variant.queries,
                                   .keys = 4096,
                                   .head_dim = variant.head_dim,
                                   .value_dim = variant.value_dim,
                                   .window = variant.window,
                                   .causal = variant.causal};
        EXPECT_EQ(objection(device, shape, variant.has_documents, backward), "")
            << device.name << ", " << variant.name << (backward ? ", backward" : ", forward");
      }
}

TEST(CudnnGraph, SaysInCudnnsWordsWhatItRefuses) {
  if (!driver_is_loaded()) GTEST_SKIP() << "neither a driver nor the toolkit's stand-in of it";
  // Seven columns of the first operand meet eight rows of the second.
  CudnnGraph graph;
  const auto matrix = [&](const char* name, std::int64_t rows, std::int64_t cols) {
    return graph.memory(name, {1, 1, rows, cols}, {rows * cols, rows * cols, cols, 1},
                        CUDNN_DATA_BFLOAT16, nullptr);
  };
  const auto a = matrix("a", 16, 7), b = matrix("b", 8, 16), c = matrix("c", 16, 16);
  try {
    graph.matmul(a, b, c);
    (void)graph.choose(properties(kDevices[1]));
    FAIL() << "cuDNN takes operands that do not fit";
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kUnsupported);
    EXPECT_NE(std::string(error.what()).find("cuDNN refused: "), std::string::npos);
    EXPECT_NE(std::string(error.what()).find("CUDNN_STATUS_"), std::string::npos) << error.what();
  }
}

}  // namespace
}  // namespace stepcast::cuda
