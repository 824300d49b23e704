// The settings of a whole training run: the "run" object of a scenario.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "sim/base/json_fields.h"
#include "sim/run/kept_data.h"

namespace stepcast {

/// A published failure rate, by name.
struct FailurePreset {
  std::string_view name;
  double per_node_day = 0;  ///< failures that stop the job, per node of 8 GPUs
  std::string_view description;
};
std::span<const FailurePreset> failure_presets();

struct RunSettings {
  double tokens = 0;  ///< 0: no whole-run estimate is requested
  std::string failures = "llama3";
  double failures_per_node_day = 0;  ///< from the preset or the user
  double planned_stops_per_day = 0;  ///< each costs a restart
  Seconds restart{900};
  Seconds checkpoint_blocking{10};  ///< time for which a checkpoint blocks training
  Seconds checkpoint_save{120};     ///< until the checkpoint is safe: no interval is shorter
  Seconds checkpoint_interval{0};   ///< zero: the optimal interval
  double evaluation = 0;            ///< on top of the time of training
  std::int64_t spare_nodes = 0;     ///< rented, and idle until one fails
  KeptData kept = {};               ///< counts where an offer has a price for it
};

/// Returns the settings of a scenario that specifies none.
RunSettings default_run_settings();
RunSettings read_run_settings(JsonValue value, Problems& problems);

}  // namespace stepcast
