#include "kernels/cpu/divergence.h"

#include <cmath>

#include "kernels/cpu/vector_math.h"
#include "kernels/shapes/element.h"

namespace stepcast::cpu {
namespace {

template <typename T>
STEPCAST_VECTORIZED void sums_of_row(std::int64_t n, const T* student, const T* teacher,
                                     float maximum, float teacher_maximum, float inverse,
                                     float* sums) {
  float own = 0, taught = 0, apart = 0;
#pragma omp simd reduction(+ : own, taught, apart)
  for (std::int64_t c = 0; c < n; ++c) {
    // Subtract before scaling, so that equal logits differ by exactly 0 even if the compiler uses
    // fused multiply-adds.
    const float s = widened(student[c]) - maximum, q = widened(teacher[c]) - teacher_maximum;
    const float weight = fast_exp(q * inverse);
    own += fast_exp(s * inverse);
    taught += weight;
    apart += weight * ((q - s) * inverse);
  }
  sums[0] = own;
  sums[1] = taught;
  sums[2] = apart;
}

/// Computes the gradient of one token's logits. `sum` and `teacher_sum` are the softmax
/// denominators. The loop divides by them so that equal student and teacher logits give a gradient
/// of exactly 0. With reciprocals, the compiler could fuse one multiplication into the subtraction,
/// and the two probabilities would be rounded differently.
template <typename T>
STEPCAST_VECTORIZED void gradient_of_row(std::int64_t n, const T* student, const T* teacher,
                                         float maximum, float teacher_maximum, float inverse,
                                         float sum, float teacher_sum, float factor, T* gradient) {
#pragma omp simd
  for (std::int64_t c = 0; c < n; ++c) {
    const float own = fast_exp((widened(student[c]) - maximum) * inverse) / sum;
    const float taught = fast_exp((widened(teacher[c]) - teacher_maximum) * inverse) / teacher_sum;
    store(gradient[c], factor * (own - taught));
  }
}

}  // namespace

template <typename T>
void divergence_sums(const DivergenceShape& shape, const T* student, const T* teacher,
                     const DivergenceMaxima& maxima, float* sums) {
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    float of_row[3];
    sums_of_row(shape.words, student + t * shape.columns, teacher + t * shape.columns,
                maxima.student[t], maxima.teacher[t], 1 / shape.temperature, of_row);
    for (std::int64_t i = 0; i < 3; ++i) sums[i * shape.tokens + t] = of_row[i];
  }
}

double divergence_of(const DivergenceShape& shape, const float* sums) {
  const float *own = sums, *taught = own + shape.tokens, *apart = taught + shape.tokens;
  double total = 0;
  for (std::int64_t t = 0; t < shape.tokens; ++t)
    total += std::log(static_cast<double>(own[t])) - std::log(static_cast<double>(taught[t])) +
             static_cast<double>(apart[t]) / taught[t];
  return total * shape.temperature * shape.temperature;
}

template <typename T>
void divergence_gradient(const DivergenceShape& shape, const T* student, const T* teacher,
                         const DivergenceMaxima& maxima, const float* sums, float scale,
                         T* gradient) {
  const float factor = scale * shape.temperature;
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    const std::int64_t row = t * shape.columns;
    gradient_of_row(shape.words, student + row, teacher + row, maxima.student[t], maxima.teacher[t],
                    1 / shape.temperature, sums[t], sums[shape.tokens + t], factor, gradient + row);
    for (std::int64_t c = shape.words; c < shape.columns; ++c) store(gradient[row + c], 0.0F);
  }
}

#define STEPCAST_INSTANTIATE(T)                                                 \
  template void divergence_sums(const DivergenceShape&, const T*, const T*,     \
                                const DivergenceMaxima&, float*);               \
  template void divergence_gradient(const DivergenceShape&, const T*, const T*, \
                                    const DivergenceMaxima&, const float*, float, T*);
STEPCAST_INSTANTIATE(float)
STEPCAST_INSTANTIATE(Bf16)
STEPCAST_INSTANTIATE(Fp16)

}  // namespace stepcast::cpu
