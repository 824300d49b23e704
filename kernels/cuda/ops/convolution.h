// Convolution of images on a GPU, by cuDNN: kernels/cpu/convolution.h says what is computed. NCHW;
// T is float (on tensor cores as tf32, if asked), Bf16 or Fp16; sums are fp32.
#pragma once

#include <array>
#include <compare>
#include <memory>

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/convolution.h"
#include "sim/base/dtype.h"

namespace stepcast::cuda {

enum class ConvolutionPass : std::uint8_t {
  kForward,  ///< y = x * weights
  kDgrad,    ///< dx, from weights and dy
  kWgrad,    ///< dweights +=, from x and dy
};

/// What cuDNN is told, and so the key under which its choice of a kernel is kept.
struct ConvolutionArguments {
  ConvolutionPass pass{};
  Dtype dtype{};  ///< of all three; tf32 is fp32 in memory
  std::array<int, 4> x{}, weights{},
      y{};                      ///< extents in NCHW order; weights: out, in, rows, columns
  int padding = 0, stride = 1;  ///< both ways
  auto operator<=>(const ConvolutionArguments&) const = default;
};
ConvolutionArguments convolution_arguments(ConvolutionPass pass, const ConvolutionShape& shape,
                                           Dtype dtype);

/// The border to cuDNN: handle, descriptors, and a kernel per ConvolutionArguments. In the
/// emulation (tests/emulation/convolution_plain.cpp) plain loops over the extents.
class Convolutions {
 public:
  explicit Convolutions(DeviceContext& context);
  ~Convolutions();
  Convolutions(const Convolutions&) = delete;
  Convolutions& operator=(const Convolutions&) = delete;

  /// Returns false in a build without cuDNN, where run() throws Error(kUnsupported).
  static bool available();

  /// `a` and `b` are read: x and weights, weights and dy, or x and dy. The result is y, dx or
  /// dweights, which alone is added to where it is fp32. Throws Error(kUnsupported) where cuDNN has
  /// no kernel.
  void run(const ConvolutionArguments& arguments, const void* a, const void* b, void* result);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

/// Overwrites y.
template <typename T>
void convolution_forward(const ConvolutionShape& shape, const T* x, const T* weights, T* y,
                         DeviceContext& context, bool tf32 = false);
/// Overwrites dx.
template <typename T>
void convolution_dgrad(const ConvolutionShape& shape, const T* weights, const T* dy, T* dx,
                       DeviceContext& context, bool tf32 = false);
/// Adds to dweights; of 16-bit operands, the sum is rounded to T first, as cuDNN leaves it.
template <typename T>
void convolution_wgrad(const ConvolutionShape& shape, const T* x, const T* dy, float* dweights,
                       DeviceContext& context, bool tf32 = false);

}  // namespace stepcast::cuda
