// Learning rate schedules, selected with `stepcast live --rate-schedule`.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace stepcast {

struct RateSettings {
  std::string schedule = "constant";
  double rate = 1e-3;         ///< peak learning rate
  std::int64_t warm_up = 0;   ///< steps of warmup from 0 to `rate`
  std::int64_t steps = 0;     ///< step at which the learning rate reaches its minimum
  double lowest = 0;          ///< minimum learning rate, as a fraction of the peak
  std::int64_t every = 1000;  ///< "step" schedule: steps between decays
  double factor = 0.1;        ///< "step" schedule: decay factor
};

struct RateSchedule {
  std::string_view name;
  /// Returns the learning rate after the warmup, as a fraction of the peak. `done` runs from 0 at
  /// the end of the warmup to 1 at settings.steps; `step` counts from 1 after the warmup.
  double (*part)(double done, std::int64_t step, const RateSettings& settings);
  std::string_view description;
};

std::span<const RateSchedule> rate_schedules();
/// Returns the learning rate schedule called `name`. If there is none, throws Error(kInput) listing
/// the valid names.
const RateSchedule& find_rate_schedule(std::string_view name);

/// Returns the learning rate of `step`, counted from 1.
double learning_rate_at(std::int64_t step, const RateSettings& settings);

}  // namespace stepcast
