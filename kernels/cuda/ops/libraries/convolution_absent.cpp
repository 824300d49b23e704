// In a build without cuDNN, convolutions are rejected: stepcast has no CUDA kernels for them.
#include "kernels/cuda/ops/convolution.h"
#include "kernels/cuda/ops/libraries/cudnn_version.h"
#include "sim/base/error.h"

namespace stepcast::cuda {

struct Convolutions::State {};
Convolutions::Convolutions(DeviceContext& /*context*/) {}
Convolutions::~Convolutions() = default;

bool Convolutions::available() { return false; }

void Convolutions::run(const ConvolutionArguments& /*arguments*/, const void* /*a*/,
                       const void* /*b*/, void* /*result*/) {
  throw Error(ErrorKind::kUnsupported, std::string(kCudnnIsAbsent));
}

}  // namespace stepcast::cuda
