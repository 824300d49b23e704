// Results of training one small model with several distributed training methods. Each method has
// losses measured on the small model, and a step time simulated for the large model on the target
// cluster. They are reported separately, because the losses do not show how well the large model
// would converge.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/apps/html/drawing/chart.h"
#include "sim/base/answer/answer.h"
#include "sim/base/quantity.h"

namespace stepcast {

struct MethodCurve {
  std::string name;
  std::vector<double> losses;  ///< measured training loss of each step
  std::vector<double> sent;    ///< cumulative bytes sent per rank, by step (mean over ranks)
  Seconds step;                ///< the expected step time on the cluster
  Figures prediction = {};     ///< the figures and notes of that prediction
};

struct MethodCurves {
  std::string name;
  /// Describes the measured runs, such as "Tiny GPT, 4 ranks on cores, seed 1".
  std::string measured_on;
  std::string predicted_for;
  std::vector<MethodCurve> methods;
};

/// Returns the mean loss over a window of 1/20 of all steps that ends at `step` (from 1), since
/// single-step losses are noisy.
double smoothed_loss(const MethodCurve& curve, std::int64_t step);

/// Returns the lowest training loss that all compared methods reach, as the common target for
/// comparing their time to loss.
double common_loss(const MethodCurves& curves);
/// Returns the first training step at which the loss curve reaches `loss`, or 0 if it never does.
std::int64_t steps_to(const MethodCurve& curve, double loss);

/// Returns the answer, whose CSV has every step of every method. `curves` must outlive it.
Answer methods_answer(const MethodCurves& curves);
/// Returns the chart panels that compare training methods: the loss plotted against steps, against
/// bytes sent, and against predicted time.
std::vector<ChartPanel> methods_panels(const MethodCurves& curves);
std::string methods_svg(const MethodCurves& curves);

}  // namespace stepcast
