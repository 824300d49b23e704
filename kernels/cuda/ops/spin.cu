#include "kernels/cuda/ops/primitives/launch.h"
#include "kernels/cuda/ops/spin.h"

namespace stepcast::cuda {
namespace {

__global__ void spin_kernel(long long cycles) {
  const long long begin = clock64();
  while (clock64() - begin < cycles) {
  }
}

}  // namespace

void spin(double seconds, StreamHandle stream) {
  constexpr double kClock = 2e9;
  launch(spin_kernel, dim3(1), dim3(1), 0, stream, static_cast<long long>(seconds * kClock));
}

}  // namespace stepcast::cuda
