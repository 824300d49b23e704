// Builds the model of an unknown torchtitan flavor (size variant) from the dimensions printed in
// the run's log.
#pragma once

#include <cstdint>
#include <optional>

#include "sim/apps/interop/importers/logs/logged_model.h"
#include "sim/model/model.h"

namespace stepcast {

/// Returns whether `logged`, the parameter count in a torchtitan log, matches `model` within the
/// relative `tolerance`. Tied embeddings may be counted once, twice or not at all, depending on the
/// torchtitan version.
bool has_titan_parameters(const Model& model, std::int64_t logged, double tolerance = 0.01);

/// Builds a model from the dimensions printed in the log. Returns nothing if they are missing or
/// invalid, or if the model does not match the logged parameter count.
std::optional<Model> printed_titan_model(const LoggedModel& logged);

}  // namespace stepcast
