#include "kernels/cuda/cuda_profiler/dequantize_nf4.h"
#include "kernels/cuda/ops/primitives/each.h"

namespace stepcast::cuda {
namespace {

template <typename T>
struct Nf4Body {
  const std::uint8_t* codes;
  const float *levels, *scales;
  T* weights;
  template <int N>
  __device__ void run(std::int64_t i) const {
    const float scale = scales[i / kNf4Block];
    float values[N];
#pragma unroll
    for (int j = 0; j < N; ++j) {
      const unsigned pair = codes[(i + j) / 2];
      values[j] = levels[(i + j) % 2 == 0 ? pair >> 4 : pair & 15] * scale;
    }
    save<N>(weights + i, values);
  }
};

}  // namespace

template <typename T>
void dequantize_nf4(std::int64_t n, const std::uint8_t* codes, const float* levels,
                    const float* scales, T* weights, StreamHandle stream) {
  each_element<kWidest<T>>(n, aligned(weights), Nf4Body<T>{codes, levels, scales, weights}, stream);
}

#define STEPCAST_OF(T)                                                                            \
  template void dequantize_nf4(std::int64_t, const std::uint8_t*, const float*, const float*, T*, \
                               StreamHandle);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
