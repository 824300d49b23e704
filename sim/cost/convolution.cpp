#include "sim/cost/convolution.h"

#include <cmath>

#include "sim/base/error.h"
#include "sim/compute/dims.h"

namespace stepcast {
namespace {

double number(std::int64_t count) { return static_cast<double>(count); }

double positions_of(const ConvolutionDims& c) {
  return number(c.images) * number(c.out_height()) * number(c.out_width());
}

double efficiency_of(KernelKind kind, const ConvolutionModel& model) {
  switch (kind) {
    case KernelKind::kConvolutionForward:
      return model.forward_efficiency;
    case KernelKind::kConvolutionDgrad:
      return model.dgrad_efficiency;
    case KernelKind::kConvolutionWgrad:
      return model.wgrad_efficiency;
    default:
      throw InternalError(
          "the cost model for convolutions was called for a kernel that is not a convolution");
  }
}

/// Without tensor cores libraries also multiply long windows in fewer steps, by Fourier transforms.
bool saves_products(const ConvolutionDims& c, Dtype dtype) {
  if (c.stride != 1 || c.groups > 1) return false;
  const bool is_long = dtype == Dtype::kFp32 && c.window_height * c.window_width > 9;
  return (c.window_height == 3 && c.window_width == 3) || is_long;
}

/// Convolutions of single channels are no products, so tensor cores are of no use. Libraries sum up
/// each result by itself, and read its window from memory row by row: this share of the fp32 peak,
/// whatever the type, and of the bandwidth. On a V100, QuartzNet, whose windows have 33 to 87
/// numbers, tells the first, and EfficientNet with 9 and 25, in fp16 and fp32, the second.
constexpr double kSingleChannelEfficiency = 0.055;
constexpr double kSingleChannelBandwidth = 0.14;

bool has_single_channels(const ConvolutionDims& c) {
  return c.groups > 1 && c.groups == c.in_channels;
}

/// Tiles run over the results of several groups, but each has the inputs of its own alone.
double edges_of(const ConvolutionDims& c, const ConvolutionModel& model) {
  const double inputs = 1 + model.channels0 * number(c.groups) / number(c.in_channels);
  const double outputs = c.groups > 1 ? 1 : 1 + model.channels0 / number(c.out_channels);
  return inputs * outputs * (1 + model.positions0 / positions_of(c));
}

double work_of(const Kernel& convolution, const ConvolutionModel& model, const Device& device) {
  const ConvolutionDims c = convolution_dims(convolution);
  const double flops = flops_of(convolution).value();
  if (has_single_channels(c))
    return flops / (device.peak(Dtype::kFp32).value() * kSingleChannelEfficiency);
  const double gain = saves_products(c, convolution.dtype) ? model.winograd_gain : 1.0;
  const double rate =
      device.peak(convolution.dtype).value() * efficiency_of(convolution.kind, model) * gain;
  return flops / rate * edges_of(c, model);
}

}  // namespace

Seconds time_of(const Kernel& convolution, const ConvolutionModel& model, const Device& device) {
  const double work = work_of(convolution, model, device);
  const double share = has_single_channels(convolution_dims(convolution)) ? kSingleChannelBandwidth
                                                                          : model.memory_efficiency;
  const double traffic =
      number(bytes_of(convolution).value()) / (device.memory_bandwidth.value() * share);
  const double work2 = work * work, traffic2 = traffic * traffic;
  return Seconds(std::sqrt(std::sqrt(work2 * work2 + traffic2 * traffic2))) + model.overhead;
}

}  // namespace stepcast
