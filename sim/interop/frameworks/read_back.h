// Verifies an export: first by the framework's rules, then by importing it again.
#pragma once

#include <string_view>
#include <vector>

#include "sim/interop/frameworks/framework_run.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kUnsupported) with `problems`, the result of a framework's rules for `scenario`,
/// unless there are none.
void raise_if_not_exportable(const Scenario& scenario, std::vector<Problem> problems);

/// Checks that `imported`, an export of `scenario` that was imported again, has the same model,
/// plan and training. Throws Error(kUnsupported) for the first field that differs, naming
/// `framework`. Two spellings of one run are equal, such as a stage_balance and the pipeline_layout
/// that it gives. dp and the values derived from the number of GPUs are not compared.
void check_read_back(const Scenario& scenario, FrameworkRun imported, std::string_view framework);

/// Returns the number of gradient elements in a bucket of the scenario's plan.
std::int64_t gradient_bucket_elements(const Scenario& scenario);

/// Returns the contents of every virtual stage of the scenario's pipeline, in order.
std::vector<PartLayers> virtual_stages_of(const Scenario& scenario);

}  // namespace stepcast
