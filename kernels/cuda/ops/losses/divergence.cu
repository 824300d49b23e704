#include <cmath>

#include "kernels/cuda/ops/losses/divergence.h"
#include "kernels/cuda/ops/primitives/each.h"
#include "kernels/cuda/ops/primitives/rows.h"

namespace stepcast::cuda {
namespace {

/// Computes three sums over the vocabulary, from which each token's KL divergence follows: the
/// student's softmax denominator, the teacher's softmax denominator, and the logit differences
/// weighted by the teacher's unnormalized probabilities. `sums` is (3, tokens). Uses one thread
/// block per token.
template <int N, typename T>
__global__ void __launch_bounds__(kMaxRowThreads)
    divergence_sums_kernel(DivergenceInputs<T> x, float* sums) {
  const std::int64_t token = blockIdx.x, row = token * x.shape.columns;
  const float inverse = 1 / x.shape.temperature;
  const float student_maximum = x.maxima.student[token], teacher_maximum = x.maxima.teacher[token];
  float of_student = 0, of_teacher = 0, difference = 0;
  for_packs<N>(x.shape.words, [&](std::int64_t col) {
    float student[N], teacher[N];
    load<N>(x.student + row + col, student);
    load<N>(x.teacher + row + col, teacher);
#pragma unroll
    for (int i = 0; i < N; ++i) {
      if (col + i >= x.shape.words) continue;
      // Subtract the logits before dividing by the temperature, so that equal teacher and student
      // logits give a difference of exactly 0.
      const float s = student[i] - student_maximum, q = teacher[i] - teacher_maximum;
      const float weight = expf(q * inverse);
      of_student += expf(s * inverse);
      of_teacher += weight;
      difference += weight * ((q - s) * inverse);
    }
  });
  const TwoSums totals = over_block(TwoSums{of_student, of_teacher});
  difference = over_block(difference, Sum{});
  if (threadIdx.x != 0) return;
  sums[token] = totals.first;
  sums[x.shape.tokens + token] = totals.second;
  sums[2 * x.shape.tokens + token] = difference;
}

template <typename T>
struct DivergenceGradientBody {
  DivergenceInputs<T> x;
  const float* sums;
  float factor;
  T* gradient;
  template <int N>
  __device__ void run(std::int64_t token, std::int64_t col) const {
    const std::int64_t at = token * x.shape.columns + col;
    const float inverse = 1 / x.shape.temperature;
    float student[N], teacher[N];
    load<N>(x.student + at, student);
    load<N>(x.teacher + at, teacher);
    for (int i = 0; i < N; ++i) {
      const float p = expf((student[i] - x.maxima.student[token]) * inverse) / sums[token];
      const float q =
          expf((teacher[i] - x.maxima.teacher[token]) * inverse) / sums[x.shape.tokens + token];
      student[i] = col + i < x.shape.words ? factor * (p - q) : 0;
    }
    save<N>(gradient + at, student);
  }
};

__global__ void __launch_bounds__(kThreads)
    divergence_loss_kernel(std::int64_t tokens, const float* sums, double factor, bool add,
                           float* loss) {
  double sum = 0;
  for (std::int64_t t = threadIdx.x; t < tokens; t += kThreads) {
    const double of_student = sums[t], of_teacher = sums[tokens + t],
                 difference = sums[2 * tokens + t];
    sum += log(of_student) - log(of_teacher) + difference / of_teacher;
  }
  sum = factor * over_block(sum, Sum{});
  if (threadIdx.x == 0) *loss = static_cast<float>(add ? *loss + sum : sum);
}

template <typename T>
bool has_aligned_rows(const DivergenceInputs<T>& x) {
  return aligned(x.student) && aligned(x.teacher) && x.shape.columns % kWidest<T> == 0;
}

}  // namespace

template <typename T>
void divergence_sums(const DivergenceInputs<T>& inputs, float* sums, DeviceContext& context) {
  constexpr int kWidth = kWidest<T>;
  const bool vectors = has_aligned_rows(inputs);
  launch(vectors ? divergence_sums_kernel<kWidth, T> : divergence_sums_kernel<1, T>,
         dim3(static_cast<unsigned>(inputs.shape.tokens)),
         row_threads(inputs.shape.words, vectors ? kWidth : 1), 0, context.stream(), inputs, sums);
}

template <typename T>
void divergence_gradient(const DivergenceInputs<T>& inputs, const float* sums, float scale,
                         T* gradient, DeviceContext& context) {
  each_in_rows<kWidest<T>>(
      inputs.shape.tokens, inputs.shape.columns, has_aligned_rows(inputs) && aligned(gradient),
      DivergenceGradientBody<T>{inputs, sums, scale * inputs.shape.temperature, gradient},
      context.stream());
}

void divergence_loss(const DivergenceShape& shape, const float* sums, double scale, bool add,
                     float* loss, DeviceContext& context) {
  launch(divergence_loss_kernel, dim3(1), dim3(kThreads), 0, context.stream(), shape.tokens, sums,
         scale * shape.temperature * shape.temperature, add, loss);
}

#define STEPCAST_OF(T)                                                                   \
  template void divergence_sums(const DivergenceInputs<T>&, float*, DeviceContext&);     \
  template void divergence_gradient(const DivergenceInputs<T>&, const float*, float, T*, \
                                    DeviceContext&);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
