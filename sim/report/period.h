// Reports for plans whose steps differ: means over one period of steps, and traffic between sites.
#pragma once

#include <vector>

#include "sim/report/report.h"

namespace stepcast {

struct StepReport {
  Report report;
  std::int64_t times = 1;  ///< occurrences of this step in a period
};

/// Returns the mean report over all steps, with the links of the slowest step. If there is only one
/// kind of step, returns its report.
Report mean_over_period(const std::vector<StepReport>& steps);

/// Returns the traffic between sites, or nullopt for a plan with one site. `job` must contain the
/// calls of all steps.
std::optional<SitesReport> sites_report(const Scenario& scenario, const Job& job,
                                        const std::vector<StepReport>& steps);

}  // namespace stepcast
