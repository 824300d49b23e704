// Infers a run's mean sample length and number of GPUs from the FLOP, token and sample counts in
// its log.
#pragma once

#include <optional>

#include "sim/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

struct LoggedLength {
  double mean = 0;  ///< mean sample length in tokens
  bool has_padding = false;
  const char* counter = "";  ///< the logged metric from which `mean` is derived
};

/// Returns the mean sample length implied by the log's token or FLOP counts, or nothing if no count
/// is usable for this run. The model, the batch and the GPUs of `tune` must be set.
std::optional<LoggedLength> logged_length(const FineTune& tune);

/// Returns whether the Trainer's FLOP count is so low that the run must have used ZeRO-3, under
/// which the count misses the partitioned weights.
bool shows_zero_3(const LoggedWork& work, const Model& model);

/// Returns the number of GPUs that the samples of a step imply, or 0. The batch of `tune` must be
/// set.
std::int64_t logged_gpus(const FineTune& tune);

}  // namespace stepcast
