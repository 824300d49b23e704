// The times of a captured script's operators, which `stepcast profile --for` has measured through
// PyTorch. They are a part of a device profile.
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
  /// The kernel time of the step in which it was replayed, divided by that of a traced real step.
  /// It is 0 if no real step was traced.
  double replay_ratio = 0;
};

/// Timed operators, by their key in a capture's record (tools/manual/capture-format.md).
using TimedOperators = std::map<std::string, TimedOperator, std::less<>>;

/// Reads a list of operators, each with its "key", and adds its errors to `problems`.
TimedOperators read_timed_operators(const JsonValue& list, Problems& problems);
void write_timed_operators(JsonWriter& json, const TimedOperators& operators);

}  // namespace stepcast
