// The learning rate by the number of the step: rows of a table, which `stepcast live
// --rate-schedule` names.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace stepcast {

struct RateSettings {
  std::string schedule = "constant";
  double rate = 1e-3;         ///< the highest
  std::int64_t warm_up = 0;   ///< steps in which it rises from 0 to that
  std::int64_t steps = 0;     ///< at which it has come to `lowest`
  double lowest = 0;          ///< part of `rate`
  std::int64_t every = 1000;  ///< "step": steps after which it is lowered
  double factor = 0.1;        ///< by which
};

struct RateSchedule {
  std::string_view name;
  /// Part of the highest rate. `done` is what lies behind the warm-up, 0 to 1 at `steps`; `step`
  /// counts from there, too, from 1.
  double (*part)(double done, std::int64_t step, const RateSettings& settings);
  std::string_view description;
};

std::span<const RateSchedule> rate_schedules();
/// Throws Error(kInput) listing the names that exist.
const RateSchedule& find_rate_schedule(std::string_view name);

/// Of a step, counted from 1.
double learning_rate_at(std::int64_t step, const RateSettings& settings);

}  // namespace stepcast
