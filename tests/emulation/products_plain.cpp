// kernels/cuda/ops/libraries/products.h for a build without cuBLASLt's header. Unlike a real GPU,
// it has a kernel for every type and layout.
#include <cublasLt.h>

#include "kernels/cuda/ops/libraries/products.h"
#include "kernels/cuda/wrappers/check.h"
#include "tests/emulation/gpu/gemm.h"
#include "tests/emulation/gpu/host_call.h"

std::size_t cublasLtGetVersion() { return 130000; }  // NOLINT(readability-identifier-naming)

namespace stepcast::cuda {

struct Products::State {
  StreamHandle stream = nullptr;
};

Products::Products(DeviceContext& context) : state_(std::make_unique<State>()) {
  state_->stream = context.stream();
}

Products::~Products() = default;

void Products::run(const LtArguments& arguments, const LtPointers& pointers) {
  check_cuda(emulation::host_call(cudaErrorLaunchFailure, [&] {
    emulation::enqueue_gemm(arguments, pointers, state_->stream);
    return cudaSuccess;
  }));
}

}  // namespace stepcast::cuda
