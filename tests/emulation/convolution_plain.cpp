// cuDNN's side of kernels/cuda/ops/convolution.h as plain loops over dense NCHW extents, straight
// from its documentation: a cross-correlation, and its gradients.
#include <algorithm>
#include <vector>

#include "kernels/cuda/ops/convolution.h"
#include "kernels/cuda/wrappers/check.h"
#include "kernels/shapes/element.h"
#include "tests/emulation/gpu/host_call.h"
#include "tests/emulation/gpu/machine.h"
#include "tests/emulation/gpu/settings.h"

namespace stepcast::cuda {
namespace {

using emulation::Access;

std::int64_t at(const std::array<int, 4>& extents, int a, int b, int c, int d) {
  return ((std::int64_t{a} * extents[1] + b) * extents[2] + c) * extents[3] + d;
}

/// visit(element of x, element of weights, element of y) for every product of the convolution.
template <typename Visit>
void for_products(const ConvolutionArguments& g, Visit visit) {
  for (int n = 0; n < g.y[0]; ++n)
    for (int k = 0; k < g.y[1]; ++k)
      for (int p = 0; p < g.y[2]; ++p)
        for (int q = 0; q < g.y[3]; ++q)
          for (int c = 0; c < g.weights[1]; ++c)
            for (int r = 0; r < g.weights[2]; ++r)
              for (int s = 0; s < g.weights[3]; ++s) {
                const int row = p * g.stride - g.padding + r, column = q * g.stride - g.padding + s;
                if (row < 0 || row >= g.x[2] || column < 0 || column >= g.x[3]) continue;
                visit(at(g.x, n, c, row, column), at(g.weights, k, c, r, s), at(g.y, n, k, p, q));
              }
}

std::int64_t size(const std::array<int, 4>& extents) { return at(extents, extents[0], 0, 0, 0); }

const std::array<int, 4>& result_extents(const ConvolutionArguments& g) {
  if (g.pass == ConvolutionPass::kForward) return g.y;
  return g.pass == ConvolutionPass::kWgrad ? g.weights : g.x;
}

/// Sums are fp32, and rounded once. Gradients of fp32 weights alone are added to.
template <typename T>
void run(const ConvolutionArguments& g, const T* a, const T* b, T* result) {
  using Index = std::int64_t;
  const bool wgrad = g.pass == ConvolutionPass::kWgrad;
  std::vector<float> sums(static_cast<std::size_t>(size(result_extents(g))));
  if (wgrad && sizeof(T) == sizeof(float))
    std::transform(result, result + sums.size(), sums.begin(), [](T x) { return widened(x); });
  const auto add = [&](Index to, Index of_a, Index of_b) {
    sums[static_cast<std::size_t>(to)] += widened(a[of_a]) * widened(b[of_b]);
  };
  for_products(g, [&](Index x, Index w, Index y) {
    switch (g.pass) {
      case ConvolutionPass::kForward:
        return add(y, x, w);
      case ConvolutionPass::kDgrad:
        return add(x, w, y);
      case ConvolutionPass::kWgrad:
        return add(w, x, y);
    }
  });
  for (std::size_t i = 0; i < sums.size(); ++i) store(result[i], sums[i]);
}

template <typename T>
void run(const ConvolutionArguments& g, const void* a, const void* b, void* result) {
  run(g, static_cast<const T*>(a), static_cast<const T*>(b), static_cast<T*>(result));
}

/// Throws Fault unless the extents fit together, and each tensor has fewer than 2^31 elements
/// [cuDNN API, cudnnSetTensor4dDescriptor() and cudnnGetConvolution2dForwardOutputDim()].
void check_extents(const ConvolutionArguments& g) {
  const auto output = [&](std::size_t axis) {
    return 1 + (g.x[axis] + 2 * g.padding - g.weights[axis]) / g.stride;
  };
  emulation::require(
      g.x[1] == g.weights[1] && g.y == std::array{g.x[0], g.weights[0], output(2), output(3)},
      "cuDNN: the extents of a convolution do not match");
  for (const std::array<int, 4>& extents : {g.x, g.weights, g.y})
    emulation::require(size(extents) > 0 && size(extents) < std::int64_t{1} << 31,
                       "cuDNN: a tensor is empty, or has 2^31 elements or more");
}

void touch_and_run(const ConvolutionArguments& g, const void* a, const void* b, void* result,
                   emulation::WorkMemory& memory) {
  const auto bytes = [&](const std::array<int, 4>& extents) {
    return static_cast<std::size_t>(size(extents) * size_of(g.dtype));
  };
  memory.touch(a, bytes(g.pass == ConvolutionPass::kDgrad ? g.weights : g.x), Access::kRead);
  memory.touch(b, bytes(g.pass == ConvolutionPass::kForward ? g.weights : g.y), Access::kRead);
  memory.touch(result, bytes(result_extents(g)), Access::kWrite);
  if (emulation::is_dry_run()) return;
  if (g.dtype == Dtype::kBf16) return run<Bf16>(g, a, b, result);
  if (g.dtype == Dtype::kFp16) return run<Fp16>(g, a, b, result);
  run<float>(g, a, b, result);
}

}  // namespace

struct Convolutions::State {
  StreamHandle stream = nullptr;
};

Convolutions::Convolutions(DeviceContext& context) : state_(std::make_unique<State>()) {
  state_->stream = context.stream();
}

Convolutions::~Convolutions() = default;

bool Convolutions::available() { return true; }

void Convolutions::run(const ConvolutionArguments& g, const void* a, const void* b, void* result) {
  check_cuda(emulation::host_call(cudaErrorLaunchFailure, [&] {
    check_extents(g);
    emulation::Machine::instance().enqueue(state_->stream, "a convolution",
                                           [=](emulation::WorkMemory& memory) {
                                             touch_and_run(g, a, b, result, memory);
                                             return true;
                                           });
    return cudaSuccess;
  }));
}

}  // namespace stepcast::cuda
