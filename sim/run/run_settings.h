// The settings of a whole training run: the "run" object of a scenario.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/base/json_fields.h"

namespace stepcast {

/// The data that a training run stores and transfers out of the data center. These fields of a
/// scenario's "run" object affect the cost only if the provider's offer has storage or egress
/// prices.
struct KeptData {
  std::int64_t checkpoints = 3;   ///< number of checkpoints retained
  Bytes data;                     ///< training data, stored for the whole run
  std::optional<Bytes> egress{};  ///< transferred out at the end; default: one checkpoint
};

/// A published hardware failure rate that a scenario can select by name.
struct FailurePreset {
  std::string_view name;
  double per_node_day = 0;  ///< failures that stop the job, per node of 8 GPUs
  std::string_view description;
};

struct RunSettings {
  double tokens = 0;   ///< tokens to train on; 0: estimate a single step only
  double samples = 0;  ///< dataset size, as an alternative to `tokens`; 0 if not given
  double epochs = 1;   ///< passes over the samples
  std::string failures = "llama3";
  double failures_per_node_day = 0;  ///< from the preset or the user
  double planned_stops_per_day = 0;  ///< scheduled interruptions; each costs a restart
  Seconds restart{900};
  Seconds checkpoint_blocking{10};  ///< time for which a checkpoint blocks training
  /// Time until a checkpoint is durably stored, which is also the minimum checkpoint interval.
  Seconds checkpoint_save{120};
  Seconds checkpoint_interval{0};  ///< zero: the optimal interval
  double evaluation = 0;           ///< evaluation time, as a fraction of training time
  std::int64_t spare_nodes = 0;    ///< extra rented nodes that are idle until a node fails
  /// `setup` is the time to start the machines, load the model and save the result. `min_rental` is
  /// the minimum billed duration. A prediction treats an unset value as zero, whereas a comparison
  /// of clusters uses the default in sim/apps/choose/offers/run_pricing.h.
  std::optional<Seconds> setup = {}, min_rental = {};
  KeptData kept = {};  ///< storage and egress; billed if an offer prices them
  /// The time that a project needs beyond all of the above, as a fraction of the run without its
  /// setup. If it is not set, it is that of published projects of the run's size.
  std::optional<double> allowance = {};

  /// Returns whether `tokens` or `samples` is set. If both are, `tokens` takes precedence.
  bool has_length() const { return tokens > 0 || samples > 0; }
  bool counts_epochs() const { return tokens == 0 && samples > 0; }
};

/// Formats the length of a run, such as "15 T tokens" or "3 x 50 k samples". `unit` is the noun
/// printed after the value of run.tokens. Requires run.has_length().
std::string run_length_text(const RunSettings& run, const std::string& unit);

/// Returns the failure and checkpoint settings of a scenario that has no "run" object.
RunSettings default_run_settings();
RunSettings read_run_settings(JsonValue value, Problems& problems);

}  // namespace stepcast
