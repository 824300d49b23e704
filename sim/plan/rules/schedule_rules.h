// What layers, stages, microbatches and a schedule ask of each other.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Whether stages run several parts of the model under this schedule (Plan::virtual_stages).
bool takes_chunks(std::string_view schedule);
/// Whether the schedule places a copy of the model at each end of the pipeline.
bool holds_two_copies(std::string_view schedule);
/// Whether it runs a forward and a backward pass as a pair, which ep_overlap interleaves.
bool pairs_passes(std::string_view schedule);

/// Of one step of a stage; a whole number where the batch divides.
inline std::int64_t microbatches(const Plan& plan, const Training& training) {
  return training.global_batch_size / (plan.dp * plan.micro_batch_size);
}
bool batch_divides(const Plan& plan, const Training& training);
/// "512 / (8 * 1) = 64"
std::string microbatches_text(const Plan& plan, const Training& training);

/// All reasons why the stages can't have these layers or run in this order; part of check_plan(),
/// whose rules about positive degrees have passed.
std::vector<Problem> check_schedule(const Model& model, const Plan& plan, const Training& training,
                                    const Traits& traits);

}  // namespace stepcast
