// Models the kernels that cuDNN launches for a convolution, based on profiler traces of cuDNN 8 and
// 9.
#include <algorithm>
#include <cmath>

#include "sim/capture/cuda/launches.h"
#include "sim/topology/generation.h"

namespace stepcast {
namespace {

/// Tensor cores load this many channels at once.
constexpr std::int64_t kChannelVector = 8;

bool is_channels_last(const RecordedConvolution& c) {
  return c.input.layout == TensorLayout::kChannelsLast ||
         c.weight.layout == TensorLayout::kChannelsLast ||
         c.output.layout == TensorLayout::kChannelsLast;
}

double window_of(const ConvolutionDims& d) { return real(d.window_height * d.window_width); }

KernelWork pass_work(const RecordedConvolution& c) {
  return {.bytes = c.input.bytes + c.weight.bytes + c.output.bytes,
          .flops = 2 * real(c.dims.results()) * real(c.dims.weights() / c.dims.out_channels),
          .dtype = c.dtype,
          .report_class = "convolution"};
}

/// Adds the kernel for one pass of a depthwise convolution. Each thread sums one filter window. Its
/// index arithmetic is counted as eight extra elements per window. With a 16-bit dtype and the
/// channels_last layout, a thread is assumed to process two channels at once.
void add_depthwise_pass(const RecordedConvolution& c, Launches& l) {
  KernelWork work = pass_work(c);
  const bool sums_pairs = size_of(c.dtype) == 2 && is_channels_last(c);
  work.accesses = real(c.dims.results()) * (window_of(c.dims) + 8) / (sums_pairs ? 2 : 1);
  work.dtype = Dtype::kFp32;
  l.add(CudaKernel::kDepthwiseConvolution, work);
}

/// Adds one pass of a convolution as an implicit GEMM. Each tile of output channels reloads the
/// input windows, 4 bytes at a time. In a layer with few channels, these loads are the bottleneck
/// instead of the tensor cores.
void add_implicit_gemm(const RecordedConvolution& c, KernelKind pass, Launches& l) {
  constexpr double kLongestPackedWindow = 49, kTileDepth = 32, kLeastWideChannels = 64;
  const ConvolutionDims& d = c.dims;
  const bool is_dgrad = pass == KernelKind::kConvolutionDgrad;
  const bool is_wgrad = pass == KernelKind::kConvolutionWgrad;
  const double read = real((is_dgrad ? d.out_channels : d.in_channels) / d.groups);
  const double written = real((is_dgrad ? d.in_channels : d.out_channels) / d.groups);
  // The input channels are padded to a multiple of `unit`. It is normally kChannelVector, and 4 for
  // RGB images. For large non-overlapping filters (patch embeddings), it is the K dimension of a
  // GEMM tile, because only the kernels for small filters pack several pixels into one tile.
  const bool is_patch = window_of(d) > kLongestPackedWindow && d.stride == d.window_width;
  const double unit = is_patch ? kTileDepth : read <= 4 ? 4 : kChannelVector;
  const double positions = real(d.results() / d.out_channels);
  const bool is_narrow = std::min(read, written) < kLeastWideChannels;
  const double column_tiles = std::ceil(written / (is_narrow ? 128 : 256)) * real(d.groups);
  KernelWork work = pass_work(c);
  work.accesses = positions * window_of(d) * std::ceil(read / unit) * unit * column_tiles *
                  real(size_of(c.dtype)) / 4;
  // Leave the block count unset for the weight gradient. It splits its reduction over all SMs, so
  // it always fills the GPU.
  if (!is_wgrad)
    work.blocks =
        std::ceil(positions * (is_dgrad ? real(d.stride * d.stride) : 1) / (is_narrow ? 128 : 64)) *
        std::ceil(written / 128) * real(d.groups);
  if (is_narrow) return l.add(CudaKernel::kNarrowImplicitGemm, work);
  l.add(is_wgrad && c.dtype == Dtype::kTf32 ? CudaKernel::kTf32Wgrad : CudaKernel::kImplicitGemm,
        work);
}

void add_convolution_pass(const RecordedConvolution& c, KernelKind pass, Launches& l) {
  const ConvolutionDims& d = c.dims;
  if (d.groups > 1 && d.groups == d.in_channels) return add_depthwise_pass(c, l);
  const Kernel profiled = convolution_kernel(l.op, pass, c.dtype, d);
  if (c.dtype == Dtype::kFp32) return l.add(profiled);
  if (c.dtype == Dtype::kTf32 && std::min(d.in_channels, d.out_channels) < kChannelVector) {
    KernelWork work = pass_work(c);
    work.dtype = Dtype::kFp32;
    return l.add(CudaKernel::kDirectConvolution, work);
  }
  // NCHW tensors need layout conversion kernels. The exception is a 1 x 1 convolution whose image
  // planes are 16-byte aligned, which runs as a GEMM in either layout.
  const bool is_gemm = window_of(d) == 1 && d.stride == 1 && d.groups == 1;
  const bool has_aligned_images = d.height * d.width * size_of(c.dtype) % 16 == 0;
  if (!is_channels_last(c) && !(is_gemm && has_aligned_images)) {
    const double bytes = 2 * pass_work(c).bytes;
    l.add(CudaKernel::kLayoutConversion, {.bytes = bytes,
                                          .accesses = bytes / real(size_of(c.dtype)),
                                          .launches = 3,
                                          .report_class = "copy"});
  }
  // Use the device profile's time for a convolution that is a plain GEMM, and on GPUs before
  // Ampere, whose profiles have measured convolution times.
  if (is_gemm || find_generation(l.rank.header.generation).lowest_capability < 80)
    return l.add(profiled);
  add_implicit_gemm(c, pass, l);
}

}  // namespace

void launch_convolution(const RecordedConvolution& convolution, Launches& launches) {
  for (const KernelKind pass : convolution.passes)
    add_convolution_pass(convolution, pass, launches);
  if (!convolution.has_bias) return;
  const bool is_backward = launches.name().ends_with("backward");
  KernelWork bias = passes_over(convolution.output, is_backward ? 1 : 2);
  bias.report_class = "elementwise";
  launches.add(is_backward ? CudaKernel::kReduction : CudaKernel::kStrided, bias);
}

}  // namespace stepcast
