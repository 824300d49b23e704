// Launchers of the distillation loss, for the optimized and the reference kernels.
#include "kernels/cpu/divergence.h"

#include <cmath>

#include "kernels/launch/cpu_launchers.h"
#include "kernels/launch/element_type.h"
#include "kernels/launch/launch_shapes.h"
#include "kernels/launch/reference_access.h"
#include "kernels/launch/reference_launchers.h"

namespace stepcast {
namespace {

DivergenceMaxima maxima_of(const Launch& launch) {
  return {.student = launch.operands[2].floats(), .teacher = launch.operands[3].floats()};
}

void put_loss(const Launch& launch, double divergence) {
  const LiveOperand& loss = launch.operands[6];
  const double own = launch.arguments.scale * divergence;
  *loss.floats() = static_cast<float>(loss.add ? *loss.floats() + own : own);
}

/// Returns (logit - the token's largest logit) / temperature for the vocabulary entry `word`.
/// `model` is 0 for the distillation student and 1 for the teacher.
double scaled_logit(const Launch& launch, std::size_t model, std::int64_t token,
                    std::int64_t word) {
  return (get(launch.operands[model], token, word) - get(launch.operands[2 + model], 0, token)) *
         launch.arguments.other_scale;
}

}  // namespace

void cpu_divergence_forward(const Launch& launch) {
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    cpu::divergence_sums<T>(divergence_shape(launch), elements<T>(launch.operands[0]),
                            elements<T>(launch.operands[1]), maxima_of(launch),
                            launch.operands[4].floats());
  });
}

void cpu_divergence_backward(const Launch& launch) {
  const DivergenceShape shape = divergence_shape(launch);
  const float* sums = launch.operands[4].floats();
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    cpu::divergence_gradient<T>(
        shape, elements<T>(launch.operands[0]), elements<T>(launch.operands[1]), maxima_of(launch),
        sums, static_cast<float>(launch.arguments.scale), elements<T>(launch.operands[5]));
  });
  put_loss(launch, cpu::divergence_of(shape, sums));
}

void reference_divergence_forward(const Launch& launch) {
  const DivergenceShape shape = divergence_shape(launch);
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    double own = 0, taught = 0, apart = 0;
    for (std::int64_t c = 0; c < shape.words; ++c) {
      const double s = scaled_logit(launch, 0, t, c), q = scaled_logit(launch, 1, t, c);
      own += std::exp(s);
      taught += std::exp(q);
      apart += std::exp(q) * (q - s);
    }
    put(launch.operands[4], 0, t, own);
    put(launch.operands[4], 1, t, taught);
    put(launch.operands[4], 2, t, apart);
  }
}

void reference_divergence_backward(const Launch& launch) {
  const DivergenceShape shape = divergence_shape(launch);
  const LiveOperand& sums = launch.operands[4];
  const double factor = launch.arguments.scale / launch.arguments.other_scale;
  double total = 0;
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    const double own = get(sums, 0, t), taught = get(sums, 1, t);
    total += std::log(own) - std::log(taught) + get(sums, 2, t) / taught;
    for (std::int64_t c = 0; c < shape.columns; ++c) {
      const double apart = std::exp(scaled_logit(launch, 0, t, c)) / own -
                           std::exp(scaled_logit(launch, 1, t, c)) / taught;
      put(launch.operands[5], t, c, c < shape.words ? factor * apart : 0);
    }
  }
  put_loss(launch, total / (launch.arguments.other_scale * launch.arguments.other_scale));
}

}  // namespace stepcast
