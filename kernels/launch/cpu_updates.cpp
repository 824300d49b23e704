// CPU launchers of the optimizer and gradient norm kernels.
#include <algorithm>
#include <cmath>

#include "kernels/cpu/elementwise.h"
#include "kernels/cpu/optimizers/adafactor.h"
#include "kernels/cpu/optimizers/adam_8bit.h"
#include "kernels/cpu/optimizers/optimizer.h"
#include "kernels/launch/cpu_launchers.h"
#include "kernels/launch/cpu_results.h"
#include "kernels/launch/launch_shapes.h"

namespace stepcast {
namespace {

/// Returns the gradient clipping factor, which limits the global norm to `clip`.
float gradient_scale(const Launch& launch) {
  const LiveOperand& squares = launch.operands[0];
  if (!squares || launch.adam.clip <= 0) return 1;
  const double norm = std::sqrt(static_cast<double>(*squares.floats()));
  return static_cast<float>(std::min(1.0, launch.adam.clip / norm));
}

/// Rounds the fp32 master copy into the 16-bit weights.
void round_weights(const LiveOperand& master, const LiveOperand& weight) {
  with_element_type(weight.dtype, [&]<typename T>() {
    cpu::cast(weight.layout.elements(), master.floats(), elements<T>(weight));
  });
}

/// Gives fp32 access to an operand that a kernel updates in place.
AddedResult updated_floats(LiveOperand operand, Scratch use) {
  operand.add = true;
  return AddedResult(operand, use);
}

/// Calls update(element count, gradient, weights, state operands) for each tensor of a multi-tensor
/// optimizer launch, with the gradient and weights in fp32. If a weight has an fp32 master copy,
/// `update` changes the master copy, which is then rounded into the 16-bit weight. `moments` is the
/// number of optimizer state operands that follow each gradient.
template <typename Update>
void for_pieces(const Launch& launch, std::size_t moments, Update update) {
  const std::size_t operands = 3 + moments;
  for (std::size_t i = 1; i + operands <= launch.operands.size(); i += operands) {
    const LiveOperand &weight = launch.operands[i], &master = launch.operands[i + operands - 1];
    if (!weight) continue;
    const AddedResult weights = updated_floats(master ? master : weight, Scratch::kResult);
    update(weight.layout.elements(), widened_floats(launch.operands[i + 1], Scratch::kVector),
           weights.floats(), &launch.operands[i + 2]);
    weights.finish();
    if (master) round_weights(master, weight);
  }
}

}  // namespace

void cpu_adam(const Launch& launch) {
  Adam settings = adam_settings(launch);
  settings.gradient_scale = gradient_scale(launch);
  for_pieces(
      launch, 2,
      [&](std::int64_t count, const float* gradient, float* weights, const LiveOperand* moments) {
        const AddedResult first = updated_floats(moments[0], Scratch::kSum),
                          second = updated_floats(moments[1], Scratch::kSecondSum);
        cpu::adam(settings, count, gradient, weights, first.floats(), second.floats());
        first.finish();
        second.finish();
      });
}

void cpu_sgd(const Launch& launch) {
  const Sgd settings{.learning_rate = static_cast<float>(launch.adam.learning_rate),
                     .momentum = static_cast<float>(launch.adam.momentum),
                     .weight_decay = static_cast<float>(launch.adam.weight_decay),
                     .gradient_scale = gradient_scale(launch)};
  for_pieces(
      launch, 1,
      [&](std::int64_t count, const float* gradient, float* weights, const LiveOperand* moments) {
        const AddedResult momentum = updated_floats(moments[0], Scratch::kSum);
        cpu::sgd(settings, count, gradient, weights, momentum.floats());
        momentum.finish();
      });
}

void cpu_grad_norm(const Launch& launch) {
  const LiveOperand& result = launch.operands[0];
  double sum = result.add ? *result.floats() : 0;
  for (std::size_t i = 1; i < launch.operands.size(); ++i)
    if (const LiveOperand& gradient = launch.operands[i])
      with_element_type(gradient.dtype, [&]<typename T>() {
        sum += cpu::sum_of_squares(gradient.layout.elements(), elements<T>(gradient));
      });
  *result.floats() = static_cast<float>(sum);
}

void cpu_lamb_direction(const Launch& launch) {
  for (std::size_t i = 0; i + 6 <= launch.operands.size(); i += 6) {
    const auto piece = launch.operands.subspan(i, 6);
    if (!piece[0]) continue;
    const LambNorms norms = cpu::lamb_direction(
        adam_settings(launch), piece[0].layout.elements(), piece[1].floats(), piece[0].floats(),
        piece[2].floats(), piece[3].floats(), piece[4].floats());
    piece[5].floats()[0] = static_cast<float>(norms.weights);
    piece[5].floats()[1] = static_cast<float>(norms.direction);
  }
}

void cpu_lamb_apply(const Launch& launch) {
  for (std::size_t i = 0; i + 4 <= launch.operands.size(); i += 4) {
    const LiveOperand &norms = launch.operands[i], &direction = launch.operands[i + 1],
                      &weight = launch.operands[i + 2], &master = launch.operands[i + 3];
    if (!weight) continue;
    const auto rate = static_cast<float>(launch.adam.learning_rate);
    const std::int64_t count = weight.layout.elements();
    float* const weights = master ? master.floats() : weight.floats();
    const LambNorms of = norms ? LambNorms{norms.floats()[0], norms.floats()[1]} : LambNorms{};
    if (norms && launch.arguments.elements == 0) {
      // LAMB's direction already includes the weight decay.
      cpu::apply_direction(rate * trust_ratio(of), 1, count, direction.floats(), weights);
    } else {
      const float ratio = norms ? adafactor_ratio(of, launch.arguments.elements)
                                : static_cast<float>(launch.arguments.scale);
      cpu::apply_direction(rate * ratio, 1 - rate * static_cast<float>(launch.adam.weight_decay),
                           count, widened_floats(direction, Scratch::kVector), weights);
    }
    if (master) round_weights(master, weight);
  }
}

void cpu_frozen_adam(const Launch& launch) {
  for (std::size_t i = 0; i + 4 <= launch.operands.size(); i += 4) {
    const LiveOperand &weight = launch.operands[i], &master = launch.operands[i + 3];
    if (!weight) continue;
    cpu::frozen_adam(adam_settings(launch), weight.layout.elements(),
                     launch.operands[i + 1].floats(), launch.operands[i + 2].floats(),
                     master ? master.floats() : weight.floats());
    if (master) round_weights(master, weight);
  }
}

void cpu_adam_8bit(const Launch& launch) {
  Adam settings = adam_settings(launch);
  settings.gradient_scale = gradient_scale(launch);
  for_pieces(
      launch, 4,
      [&](std::int64_t count, const float* gradient, float* weights, const LiveOperand* moments) {
        cpu::adam_8bit(settings, {.n = count, .block = launch.kernel.dims[1]}, gradient, weights,
                       {.codes1 = moments[0].bytes(),
                        .scales1 = moments[1].floats(),
                        .codes2 = moments[2].bytes(),
                        .scales2 = moments[3].floats()});
      });
}

void cpu_factor_sums(const Launch& launch) {
  cpu::factor_sums({.rows = launch.kernel.dims[0], .columns = launch.kernel.dims[1]},
                   launch.operands[0].floats(), launch.operands[1].floats(),
                   launch.operands[2].floats());
}

void cpu_factor_direction(const Launch& launch) {
  const auto at = [&](std::size_t i) { return launch.operands[i].floats(); };
  const LambNorms norms = cpu::factor_direction(
      {.rows = launch.kernel.dims[0], .columns = launch.kernel.dims[1]}, launch.step,
      launch.arguments.splits_rows, at(0), at(1), at(2), at(3), at(4), at(5));
  at(6)[0] = static_cast<float>(norms.weights);
  at(6)[1] = static_cast<float>(norms.direction);
}

void cpu_momentum(const Launch& launch) {
  const Sgd settings{.momentum = static_cast<float>(launch.adam.momentum),
                     .gradient_scale = gradient_scale(launch)};
  for (std::size_t i = 1; i + 3 <= launch.operands.size(); i += 3) {
    const LiveOperand &gradient = launch.operands[i], &momentum = launch.operands[i + 1],
                      &direction = launch.operands[i + 2];
    if (!gradient) continue;
    const std::int64_t count = gradient.layout.elements();
    const bool rounds = size_of(direction.dtype) < 4;
    float* const wide = rounds ? scratch(Scratch::kResult, count) : direction.floats();
    cpu::momentum(settings, count, widened_floats(gradient, Scratch::kVector), momentum.floats(),
                  wide);
    if (rounds)
      with_element_type(direction.dtype,
                        [&]<typename T>() { cpu::cast(count, wide, elements<T>(direction)); });
  }
}

void cpu_normalize(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &y = launch.operands[1];
  const std::int64_t count = launch.kernel.dims[0];
  with_element_type(x.dtype, [&]<typename T>() {
    const T* const from = elements<T>(x);
    const double length = std::sqrt(cpu::sum_of_squares(count, from));
    const auto factor = static_cast<float>(length > 0 ? 1 / length : 0);
    cpu::blend(count, factor, from, 0.0F, from, elements<T>(y));
  });
}

void cpu_clip_gradient(const Launch& launch) {
  if (launch.adam.clip <= 0) return;
  const double norm = std::sqrt(static_cast<double>(*launch.operands[0].floats()));
  const float factor = clip_factor(norm, launch.adam.clip);
  if (factor == 1) return;
  for (std::size_t i = 1; i < launch.operands.size(); ++i)
    if (const LiveOperand& gradient = launch.operands[i])
      with_element_type(gradient.dtype, [&]<typename T>() {
        cpu::scale(gradient.layout.elements(), factor, elements<T>(gradient));
      });
}

}  // namespace stepcast
