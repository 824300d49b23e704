// stepcast live: where a training begins, how fast it learns, when it is evaluated and saved.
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

/// `compare`, of the same options, has nothing of all that.
void add_course_options(Options& options, CourseArguments& arguments, const Option& compare);

/// Of a run that does `steps` steps. `seed` is that of the data: unless it was `given`, a resumed
/// training keeps its own. Throws as Safetensors and check_saved() do.
TrainingCourse course_of(const CourseArguments& arguments, const Scenario& scenario, const Job& job,
                         std::int64_t steps, std::uint64_t& seed, bool given);

/// What ranks must have in common.
std::string course_text(const TrainingCourse& course);

}  // namespace stepcast::cli
