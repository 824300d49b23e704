// Turns a live run into a MeasuredRun, so that it gets the verdict and the causes of any other run.
#pragma once

#include <optional>
#include <string>

#include "sim/apps/judge/verdict/measured_run.h"
#include "tools/cli/results/live_report.h"

namespace stepcast {

/// Returns why the prediction of the run's scenario says nothing about `run`, or "" if it does.
std::string why_not_judged(const LiveRun& run);

/// Returns the mean step time over a period, if the job has several kinds of steps, as DiLoCo does,
/// and `run` is complete and has timed each kind.
std::optional<Seconds> periodic_step_time(const LiveRun& run);

/// Returns the measurements of `run`, with the prediction that `stepcast predict` gives for its
/// scenario. why_not_judged() must have returned "". Throws the errors of predict().
MeasuredRun measured_run_of(const LiveRun& run);

}  // namespace stepcast
