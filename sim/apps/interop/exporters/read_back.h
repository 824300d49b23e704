// Verifies an exported job: reports settings that the target framework cannot run, and checks that
// importing the export reproduces the scenario.
#pragma once

#include <string_view>
#include <vector>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kUnsupported) listing `problems`, the reasons why a training framework cannot run
/// `scenario`. Does nothing if `problems` is empty.
void raise_if_not_exportable(const Scenario& scenario, std::vector<Problem> problems);

/// Returns the JSON key of the first field in which `model` differs from the scenario's model, or
/// an empty string if the two models do the same computation in a training step.
std::string first_model_difference(const Scenario& scenario, const Model& model);

/// Checks an export by a round trip: `imported` is the exported `scenario` after it was imported
/// again, and must have the same model, plan and training settings. Throws Error(kUnsupported),
/// naming `framework`, for the first field that differs. Equivalent settings count as equal, such
/// as a stage_balance and the pipeline_layout that it produces. dp and the values derived from the
/// number of GPUs are not compared.
void check_read_back(const Scenario& scenario, FrameworkRun imported, std::string_view framework);

/// Returns the number of gradient elements in a bucket of the scenario's plan.
std::int64_t gradient_bucket_elements(const Scenario& scenario);

/// Returns, for each virtual pipeline stage in order, its number of layers and whether it holds the
/// embedding and the head.
std::vector<PartLayers> virtual_stages_of(const Scenario& scenario);

}  // namespace stepcast
