// The data that a training run stores and transfers out of the data center. These fields of a
// scenario's "run" object affect the cost only if the provider's offer has storage or egress
// prices.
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
