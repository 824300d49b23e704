// Builds reports for plans whose training steps differ periodically, as when sites (groups of
// replicas) synchronize only every few steps. Computes the means over one period, and the traffic
// between sites.
#pragma once

#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct StepReport {
  Report report;
  std::int64_t times = 1;  ///< occurrences of this step in a period
};

/// Averages the reports of training steps that differ periodically, as in DiLoCo. The network link
/// statistics are those of the slowest step. If `steps` has one entry, returns its report.
Report mean_over_period(const std::vector<StepReport>& steps);

/// Returns the traffic between sites (groups of replicas that synchronize only every few steps), or
/// nullopt for a plan with one site. `job` must contain the work of every kind of step in the
/// period.
std::optional<SitesReport> sites_report(const Scenario& scenario, const Job& job,
                                        const std::vector<StepReport>& steps);

}  // namespace stepcast
