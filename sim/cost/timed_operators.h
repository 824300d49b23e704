// The measured times of the PyTorch operators in a captured training script. `stepcast profile
// --for` measures them by replaying the operators, and stores them in a device profile.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"
#include "sim/base/quantity.h"

namespace stepcast {

struct TimedOperator {
  std::string name;  ///< such as "aten.addmm"
  Seconds time;      ///< execution time on the device
  Seconds cpu_time;  ///< launch time; 0 on a CPU device, where `time` includes it
  /// A check of the measurement: the total kernel time of all operators that were replayed together
  /// with this one, divided by their kernel time in a trace of a real training step. It is 0 if no
  /// real step was traced.
  double replay_ratio = 0;
};

/// Maps the key that identifies an operator call in a capture record
/// (tools/manual/capture-format.md) to its measured times.
using TimedOperators = std::map<std::string, TimedOperator, std::less<>>;

/// Reads a JSON list of timed operators, each identified by its "key" member. Adds any errors to
/// `problems`.
TimedOperators read_timed_operators(const JsonValue& list, Problems& problems);
void write_timed_operators(JsonWriter& json, const TimedOperators& operators);

}  // namespace stepcast
