// Options of `stepcast live` for resuming, the learning rate schedule, evaluation and checkpoints.
#pragma once

#include <cstdint>
#include <string>

#include "kernels/runtime/training/course.h"
#include "sim/stepcast.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

struct CourseArguments {
  std::string resume, save;
  std::int64_t save_every = 0;
  RateSettings rate = {};
  std::int64_t evaluate_every = 0, evaluation_steps = 1, patience = 0;
};

/// Adds these options. They cannot be combined with `compare`, which is in the same `options`.
void add_course_options(Options& options, CourseArguments& arguments, const Option& compare);

/// Returns the configuration of a run of `steps` steps. `seed` is the data seed: a resumed run sets
/// it to the checkpoint's unless it was `given`. Throws as Safetensors and check_saved() do.
TrainingConfig course_of(const CourseArguments& arguments, const Scenario& scenario, const Job& job,
                         std::int64_t steps, std::uint64_t& seed, bool given);

/// Returns the settings on which all ranks must agree, as text.
std::string course_text(const TrainingConfig& course);

}  // namespace stepcast::cli
