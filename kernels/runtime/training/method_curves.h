// What came of training one small model by several methods: measured losses by step, beside the
// simulated time of a step on the cluster that is asked about. The two are never mixed up: nothing
// here says that a method trains the large model better.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/quantity.h"

namespace stepcast {

struct MethodCurve {
  std::string name;
  std::vector<double> losses;  ///< measured, by step
  std::vector<double> sent;    ///< bytes that a rank has sent up to each step, a mean over ranks
  Seconds step, step_low, step_high;  ///< predicted on the cluster, and its 90 % interval
};

struct MethodCurves {
  std::string name;
  std::string measured_on;  ///< "Tiny GPT, 4 ranks on cores, seed 1"
  std::string predicted_for;
  std::vector<MethodCurve> methods;
};

/// Mean of the twentieth part of all steps up to `step` (from 1): losses of single steps jump
/// about.
double smoothed_loss(const MethodCurve& curve, std::int64_t step);

/// The lowest loss that every method comes to: how long each needs to it can be compared.
double common_loss(const MethodCurves& curves);
/// The first step at which a curve is there; 0: never.
std::int64_t steps_to(const MethodCurve& curve, double loss);

std::string methods_table(const MethodCurves& curves);
std::string methods_json(const MethodCurves& curves);
/// "method,step,measured_loss,measured_bytes_sent_per_rank,predicted_s"
std::string methods_csv(const MethodCurves& curves);
std::string methods_svg(const MethodCurves& curves);

}  // namespace stepcast
