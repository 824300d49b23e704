// Pairs each measured run with the prediction that its verdict compares it with.
#pragma once

#include "sim/apps/judge/runs/run_scenario.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

/// Returns `run` with the prediction that was made without it. `simulated` is the prediction of
/// `run.scenario` without any of the user's runs.
MeasuredRun judged_run(const RunScenario& run, const Report& simulated,
                       const MeasurementContext& context);

/// Appends `run` to `runs`, unless one of them equals it in all that can fail a check.
void add_judged_run(MeasuredRun run, std::vector<MeasuredRun>& runs);

/// Adds the verdicts as notes. Of many runs, only those outside their intervals get a note each.
void note_verdicts(const MeasuredRuns& all, Notes& notes);

}  // namespace stepcast
