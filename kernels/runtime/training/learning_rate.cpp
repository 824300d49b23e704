#include "kernels/runtime/training/learning_rate.h"

#include <algorithm>
#include <cmath>

#include "sim/base/named_table.h"

namespace stepcast {
namespace {

double constant(double /*done*/, std::int64_t /*step*/, const RateSettings& /*settings*/) {
  return 1;
}

double linear(double done, std::int64_t /*step*/, const RateSettings& settings) {
  return 1 - (1 - settings.lowest) * done;
}

/// Returns the learning-rate multiplier after the fraction `done` of the decay, for cosine
/// annealing without restarts [Loshchilov and Hutter 2017, SGDR, equation 5].
double cosine(double done, std::int64_t /*step*/, const RateSettings& settings) {
  constexpr double kPi = 3.14159265358979323846;
  return settings.lowest + (1 - settings.lowest) * (1 + std::cos(kPi * done)) / 2;
}

double stairs(double /*done*/, std::int64_t step, const RateSettings& settings) {
  const std::int64_t stair = (step - 1) / settings.every;
  return std::max(settings.lowest, std::pow(settings.factor, static_cast<double>(stair)));
}

constexpr RateSchedule kTable[] = {
    {"constant", constant, "constant after the warmup"},
    {"linear", linear, "decays linearly to the minimum"},
    {"cosine", cosine, "decays to the minimum along a half cosine"},
    {"step", stairs, "is multiplied by a factor every N steps"},
};

}  // namespace

std::span<const RateSchedule> rate_schedules() { return kTable; }

const RateSchedule& find_rate_schedule(std::string_view name) {
  return find_row(rate_schedules(), name, "learning rate schedule");
}

double learning_rate_at(std::int64_t step, const RateSettings& settings) {
  if (step <= settings.warm_up)
    return settings.rate * static_cast<double>(step) / static_cast<double>(settings.warm_up);
  const std::int64_t behind = step - settings.warm_up;
  const std::int64_t length = std::max<std::int64_t>(settings.steps - settings.warm_up, 1);
  const double done = std::min(1.0, static_cast<double>(behind) / static_cast<double>(length));
  return settings.rate * find_rate_schedule(settings.schedule).part(done, behind, settings);
}

}  // namespace stepcast
