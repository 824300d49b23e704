// Infers a run's mean sample length and number of GPUs from the FLOP, token and sample counts in
// its log.
#pragma once

#include <optional>

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

struct LoggedLength {
  double mean = 0;  ///< mean sample length in tokens
  bool has_padding = false;
  const char* counter = "";  ///< the logged metric from which `mean` is derived
};

/// Returns the mean sample length implied by the log's token or FLOP counts, or nullopt if no count
/// is usable for this run. The model, batch sizes and GPU count in `tune` must already be set.
std::optional<LoggedLength> logged_length(const FineTune& tune);

/// Returns whether the logged FLOP count is so low that the run must have used ZeRO-3. With ZeRO-3,
/// the Trainer omits the sharded weights from its FLOP count.
bool shows_zero_3(const LoggedWork& work, const Model& model);

/// Infers the number of GPUs from the logged number of samples per step. Returns 0 if it cannot be
/// inferred. The microbatch size and accumulation steps in `tune` must already be set.
std::int64_t logged_gpus(const FineTune& tune);

}  // namespace stepcast
