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
  std::int64_t steps = 0;     ///< step at which the rate reaches `lowest`
  double lowest = 0;          ///< minimum, as a fraction of `rate`
  std::int64_t every = 1000;  ///< "step" schedule: steps between decays
  double factor = 0.1;        ///< "step" schedule: decay factor
};

struct RateSchedule {
  std::string_view name;
  /// Returns the fraction of the peak rate. `done` is the progress after the warmup, from 0 to 1 at
  /// `steps`; `step` also counts from the end of the warmup, starting at 1.
  double (*part)(double done, std::int64_t step, const RateSettings& settings);
  std::string_view description;
};

std::span<const RateSchedule> rate_schedules();
/// Throws Error(kInput) listing the names that exist.
const RateSchedule& find_rate_schedule(std::string_view name);

/// Returns the learning rate of `step`, counted from 1.
double learning_rate_at(std::int64_t step, const RateSettings& settings);

}  // namespace stepcast
