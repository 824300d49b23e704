#include "kernels/profiler/sweep.h"

#include <algorithm>
#include <set>

#include "kernels/profiler/bench_case.h"
#include "sim/compute/dims.h"

namespace stepcast {
namespace {

using enum KernelKind;

/// Numerical Recipes' 32-bit generator: the same picks on every machine.
class Picks {
 public:
  std::size_t below(std::size_t count) {
    state_ = state_ * 1664525u + 1013904223u;
    return (state_ >> 8) % count;
  }

 private:
  std::uint32_t state_ = 20261124;
};

/// 32, 48, 64, 96, ... up to `last`.
std::vector<std::int64_t> sides(std::int64_t last) {
  std::vector<std::int64_t> lengths;
  for (std::int64_t side = 32; side <= last; side *= 2) {
    lengths.push_back(side);
    if (side + side / 2 <= last) lengths.push_back(side + side / 2);
  }
  return lengths;
}

void add_products(const GridLimits& limits, Dtype dtype, std::vector<Kernel>& kernels) {
  const std::vector<std::int64_t> lengths = sides(limits.longest_side);
  const std::vector<std::int64_t> tokens = {2048, 4096, 8192, 16'384};
  const std::vector<std::int64_t> widths = {1024, 2048, 4096,   5120,   6144,
                                            7168, 8192, 12'288, 14'336, 28'672};
  constexpr std::array<KernelKind, 3> kKinds = {kGemmForward, kGemmDgrad, kGemmWgrad};
  Picks picks;
  std::set<std::array<std::int64_t, 3>> seen;
  // Most picks of three sides are too large where the limit is low; some grids have few shapes.
  for (std::size_t tries = 0; seen.size() < limits.gemms && tries < 100 * limits.gemms; ++tries) {
    const KernelKind kind = kKinds[seen.size() % kKinds.size()];
    const bool is_layer = limits.training_sizes && seen.size() % 2 == 0;
    const auto pick = [&](bool is_tokens) {
      const std::vector<std::int64_t>& from = !is_layer ? lengths : is_tokens ? tokens : widths;
      return from[picks.below(from.size())];
    };
    const std::int64_t m = pick(kind != kGemmWgrad), n = pick(false), k = pick(kind == kGemmWgrad);
    const Kernel kernel{.kind = kind, .dtype = dtype, .dims = {m, n, k}};
    // FP4 GEMMs need k to be a multiple of 32.
    if (dtype == Dtype::kFp4 && k % 32 != 0) continue;
    if (flops_of(kernel).value() > limits.most_flops || !seen.insert({m, n, k}).second) continue;
    kernels.push_back(kernel);
  }
}

void add_attentions(const GridLimits& limits, Dtype dtype, std::vector<Kernel>& kernels) {
  struct Form {
    std::int64_t batch, heads, kv_heads;
    bool causal;
  };
  constexpr std::array<Form, 3> kSmall = {{{2, 8, 8, true}, {2, 8, 8, false}, {2, 8, 2, true}}};
  constexpr std::array<Form, 3> kLarge = {{{4, 16, 16, true}, {2, 8, 8, false}, {1, 32, 8, true}}};
  for (std::int64_t length = 64; length <= limits.longest_sequence; length *= 2)
    for (const std::int64_t head_dim : limits.head_dims)
      for (const auto& [batch, heads, kv_heads, causal] : limits.training_sizes ? kLarge : kSmall)
        for (const KernelKind kind : {kFlashAttentionForward, kFlashAttentionBackward}) {
          const Kernel kernel{.kind = kind,
                              .dtype = dtype,
                              .causal = causal,
                              .dims = {batch, heads, kv_heads, length, length, head_dim}};
          if (flops_of(kernel).value() <= limits.most_flops) kernels.push_back(kernel);
        }
}

/// A convolution of square images.
struct Layer {
  std::int64_t in_channels, side, out_channels, window, stride, padding;
};
/// Of AlexNet, VGG-16, Inception, ResNet-50, MobileNet, and networks for small images.
constexpr std::array<Layer, 20> kLayers = {{
    {3, 224, 64, 7, 2, 3},    {3, 227, 96, 11, 4, 0},   {3, 32, 64, 3, 1, 1},
    {16, 32, 32, 3, 1, 1},    {32, 112, 16, 1, 1, 0},   {64, 56, 64, 1, 1, 0},
    {64, 56, 64, 3, 1, 1},    {64, 56, 256, 1, 1, 0},   {256, 56, 128, 1, 1, 0},
    {128, 56, 128, 3, 2, 1},  {128, 28, 128, 3, 1, 1},  {128, 28, 512, 1, 1, 0},
    {48, 28, 64, 5, 1, 2},    {96, 27, 256, 5, 1, 2},   {256, 14, 256, 3, 1, 1},
    {1024, 14, 256, 1, 1, 0}, {512, 14, 1024, 1, 2, 0}, {256, 28, 512, 3, 1, 1},
    {512, 7, 512, 3, 1, 1},   {2048, 7, 512, 1, 1, 0},
}};

void add_convolutions(const GridLimits& limits, Dtype dtype, std::vector<Kernel>& kernels) {
  for (const Layer& layer : kLayers)
    for (const std::int64_t images : limits.images)
      for (const KernelKind kind : {kConvolutionForward, kConvolutionDgrad, kConvolutionWgrad}) {
        const Kernel kernel{.kind = kind,
                            .dtype = dtype,
                            .dims = to_dims({.images = images,
                                             .in_channels = layer.in_channels,
                                             .height = layer.side,
                                             .width = layer.side,
                                             .out_channels = layer.out_channels,
                                             .window_height = layer.window,
                                             .window_width = layer.window,
                                             .stride = layer.stride,
                                             .padding = layer.padding})};
        if (flops_of(kernel).value() <= limits.most_flops) kernels.push_back(kernel);
      }
}

/// So many elements to one that top-k keeps.
constexpr std::int64_t kKeptOf = 64;
constexpr std::int64_t kBlock = 256;  ///< elements that share a scale
constexpr std::int64_t kVectors = 4;  ///< that are made orthogonal
constexpr std::int64_t kExperts = 64, kExpertsOfToken = 8;
constexpr std::int64_t kScores =
    kScoreTokens * kScoreTokens;  ///< of a sequence's attention, unfused
/// Of a plane that is pooled; of an image that is normalised.
constexpr std::int64_t kSide = 28, kPixels = 14 * 14, kChannels = 64;

/// The kernel of some `elements` elements, as near as its dimensions come to it; rows of 512 where
/// it has rows.
Kernel streaming(const KernelInfo& row, Dtype dtype, std::int64_t elements) {
  const auto at_least_one = [](std::int64_t count) { return std::max<std::int64_t>(count, 1); };
  Kernel kernel{.kind = row.kind, .dtype = dtype, .dims = {elements}};
  switch (row.work.counts) {
    case StreamingWork::Counts::kWindows:
      kernel.dims = {at_least_one(elements / (kSide * kSide)), kSide, kSide, 3, 2, 1};
      return kernel;
    case StreamingWork::Counts::kKept:
      kernel.dims[1] = at_least_one(elements / kKeptOf);
      return kernel;
    case StreamingWork::Counts::kBlocks:
    case StreamingWork::Counts::kSigns:
      kernel.dims[1] = kBlock;
      return kernel;
    case StreamingWork::Counts::kRouted:
      kernel.dims = {at_least_one(elements / kExperts), kExperts, kExpertsOfToken};
      return kernel;
    case StreamingWork::Counts::kDispatched: {
      const std::int64_t tokens = at_least_one(elements / (512 * kExpertsOfToken));
      kernel.dims = {tokens, 512, kExpertsOfToken, tokens * kExpertsOfToken};
      return kernel;
    }
    case StreamingWork::Counts::kProduct:
      break;
  }
  const bool scores = row.kind == kScoreSoftmaxForward || row.kind == kScoreSoftmaxBackward;
  if (scores) kernel.dims = {at_least_one(elements / kScores) * kScores};
  if (num_dims(row) == 2) kernel.dims = {at_least_one(elements / 512), 512};
  if (row.kind == kPruneSparse) kernel.dims[0] = (kernel.dims[0] + 3) / 4 * 4;  // fours both ways
  if (row.kind == kOrthogonalize) kernel.dims = {kVectors, at_least_one(elements / kVectors)};
  if (num_dims(row) == 3)
    kernel.dims = {at_least_one(elements / (kChannels * kPixels)), kChannels, kPixels};
  return kernel;
}

/// Kernels of images and compression are fp32 (kernels/launch/image_shapes.h).
bool is_computed_in(const KernelInfo& row, Dtype dtype) {
  return dtype == Dtype::kFp32 || (!row.work.needs_own_time && row.report_class != "compression");
}

/// Elements of streaming kernels.
std::vector<std::int64_t> sizes_of(const GridLimits& limits) {
  std::vector<std::int64_t> sizes;
  for (std::int64_t elements = 1024; elements * 4 <= limits.most_bytes;
       elements *= limits.size_step) {
    sizes.push_back(elements);
    if (limits.sizes_in_between) sizes.push_back(elements + elements / 2);
  }
  return sizes;
}

void add_streaming(const GridLimits& limits, Dtype dtype, std::vector<Kernel>& kernels) {
  for (const KernelInfo& row : kernel_table()) {
    if (row.family != KernelFamily::kMemoryBound || !is_computed_in(row, dtype)) continue;
    for (const std::int64_t elements : sizes_of(limits)) {
      const Kernel kernel = streaming(row, dtype, elements);
      const std::int64_t bytes = bytes_of(kernel).value();
      if (bytes > limits.most_bytes) break;
      if (bytes >= limits.least_bytes && (kernels.empty() || kernel != kernels.back()))
        kernels.push_back(kernel);
    }
  }
}

}  // namespace

GridLimits quick_cpu_grid() { return {}; }

GridLimits full_gpu_grid(std::vector<Dtype> dtypes) {
  return {.dtypes = std::move(dtypes),
          .gemms = 400,
          .most_flops = 4e13,
          .most_bytes = 8'000'000'000,
          .least_bytes = 65'536,
          .sizes_in_between = false,
          .longest_side = 32'768,
          .head_dims = {64, 96, 128, 256},
          .longest_sequence = 32'768,
          .images = {},
          .training_sizes = true};
}

GridLimits quick_gpu_grid(std::vector<Dtype> dtypes) {
  GridLimits limits = full_gpu_grid(std::move(dtypes));
  limits.gemms = 100;
  limits.most_flops = 2e12;
  limits.most_bytes = 2'000'000'000;
  limits.size_step = 4;
  limits.longest_side = 16'384;
  limits.head_dims = {64, 128};
  limits.longest_sequence = 8192;
  return limits;
}

std::vector<Kernel> grid(const GridLimits& limits) {
  std::vector<Kernel> kernels;
  for (const Dtype dtype : limits.dtypes) {
    add_products(limits, dtype, kernels);
    if (dtype == Dtype::kFp32) add_convolutions(limits, dtype, kernels);
    // TF32 is stored as FP32, and only GEMMs run in FP8 and FP4.
    if (dtype == Dtype::kTf32 || size_of(dtype) == 1) continue;
    add_attentions(limits, dtype, kernels);
    add_streaming(limits, dtype, kernels);
  }
  return kernels;
}

}  // namespace stepcast
