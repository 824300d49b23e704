// A training run's storage and data egress: fields of "run" that matter if an offer has a price for
// them.
#pragma once

#include <cstdint>
#include <optional>

#include "sim/base/json_fields.h"

namespace stepcast {

struct KeptData {
  std::int64_t checkpoints = 3;   ///< number of checkpoints retained
  Bytes data;                     ///< training data, stored for the whole run
  std::optional<Bytes> egress{};  ///< transferred out at the end; default: one checkpoint
};

/// Reads the storage and egress fields of a scenario's "run" object. run_settings.h reads the other
/// fields.
KeptData read_kept_data(Fields& run);

}  // namespace stepcast
