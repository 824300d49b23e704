#include "kernels/cuda/ops/convolution.h"

#include <type_traits>

#include "kernels/cuda/ops/elementwise.h"
#include "kernels/shapes/element.h"

namespace stepcast::cuda {
namespace {

template <typename T>
Dtype dtype_of(bool tf32) {
  if (std::is_same_v<T, Bf16>) return Dtype::kBf16;
  if (std::is_same_v<T, Fp16>) return Dtype::kFp16;
  return tf32 ? Dtype::kTf32 : Dtype::kFp32;
}

}  // namespace

ConvolutionArguments convolution_arguments(ConvolutionPass pass, const ConvolutionShape& shape,
                                           Dtype dtype) {
  const auto extents = [](std::int64_t a, std::int64_t b, std::int64_t c, std::int64_t d) {
    return std::array<int, 4>{static_cast<int>(a), static_cast<int>(b), static_cast<int>(c),
                              static_cast<int>(d)};
  };
  return {
      .pass = pass,
      .dtype = dtype,
      .x = extents(shape.images, shape.in_channels, shape.height, shape.width),
      .weights = extents(shape.out_channels, shape.in_channels, shape.kernel, shape.kernel),
      .y = extents(shape.images, shape.out_channels, shape.out_height(), shape.out_width()),
      .padding = static_cast<int>(shape.padding),
      .stride = static_cast<int>(shape.stride),
  };
}

template <typename T>
void convolution_forward(const ConvolutionShape& shape, const T* x, const T* weights, T* y,
                         DeviceContext& context, bool tf32) {
  context.library<Convolutions>().run(
      convolution_arguments(ConvolutionPass::kForward, shape, dtype_of<T>(tf32)), x, weights, y);
}

template <typename T>
void convolution_dgrad(const ConvolutionShape& shape, const T* weights, const T* dy, T* dx,
                       DeviceContext& context, bool tf32) {
  context.library<Convolutions>().run(
      convolution_arguments(ConvolutionPass::kDgrad, shape, dtype_of<T>(tf32)), weights, dy, dx);
}

template <typename T>
void convolution_wgrad(const ConvolutionShape& shape, const T* x, const T* dy, float* dweights,
                       DeviceContext& context, bool tf32) {
  const ConvolutionArguments arguments =
      convolution_arguments(ConvolutionPass::kWgrad, shape, dtype_of<T>(tf32));
  auto& library = context.library<Convolutions>();
  if constexpr (std::is_same_v<T, float>) {
    library.run(arguments, x, dy, dweights);
  } else {
    const std::int64_t count = shape.out_channels * shape.patch();
    auto* const rounded = reinterpret_cast<T*>(
        context.scratch(static_cast<std::size_t>(count) * sizeof(T), ScratchUse::kSecondResult));
    library.run(arguments, x, dy, rounded);
    copy({.rows = 1, .cols = count, .from_stride = count, .to_stride = count},
         static_cast<const T*>(rounded), dweights, true, context);
  }
}

#define STEPCAST_OF(T)                                                                             \
  template void convolution_forward(const ConvolutionShape&, const T*, const T*, T*,               \
                                    DeviceContext&, bool);                                         \
  template void convolution_dgrad(const ConvolutionShape&, const T*, const T*, T*, DeviceContext&, \
                                  bool);                                                           \
  template void convolution_wgrad(const ConvolutionShape&, const T*, const T*, float*,             \
                                  DeviceContext&, bool);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
