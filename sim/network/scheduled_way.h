// Identifies a collective and one of its algorithms. Callers list such pairs to request link loads
// that are not computed by default (schedule_loads.h).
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
