// A collective with an algorithm whose link loads are computed only on request (schedule_loads.h).
#pragma once

#include "sim/collective/kind.h"
#include "sim/cost/algorithm.h"

namespace stepcast {

struct ScheduledWay {
  CollectiveKind kind{};
  Algorithm algorithm{};
  bool operator==(const ScheduledWay&) const = default;
};

}  // namespace stepcast
