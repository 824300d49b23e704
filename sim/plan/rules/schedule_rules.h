// The constraints between layers, stages, microbatches and the pipeline schedule.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns whether the schedule uses virtual stages (Plan::virtual_stages).
bool takes_chunks(std::string_view schedule);

/// Returns the number of microbatches that a pipeline stage runs per training step, rounded down if
/// dp * micro_batch_size does not divide the global batch size.
inline std::int64_t microbatches(const Plan& plan, const Training& training) {
  return training.global_batch_size / (plan.dp * plan.micro_batch_size);
}
bool batch_divides(const Plan& plan, const Training& training);
/// Returns the calculation of the number of microbatches, for messages: "512 / (8 * 1) = 64".
std::string microbatches_text(const Plan& plan, const Training& training);

/// Returns every reason why the layer assignment or the pipeline schedule cannot run. check_plan()
/// calls it after it has checked that all parallel sizes are positive.
std::vector<Problem> check_schedule(const Model& model, const Plan& plan, const Training& training,
                                    const Traits& traits);

}  // namespace stepcast
