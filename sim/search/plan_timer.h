// Simulates many plans of one scenario. Plan-independent state is built once, and grid-dependent
// state once per grid.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/engine/known_channels.h"
#include "sim/network/flow_solver.h"
#include "sim/network/scheduled_way.h"
#include "sim/program/job.h"
#include "sim/report/report.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/fabric.h"

namespace stepcast {

class PlanTimer {
 public:
  explicit PlanTimer(const Scenario& question);

  /// Returns the step time of `scenario`, the search scenario with a plan, whose programs are
  /// `job`. It equals that of predict() up to rounding (network/flow_solver.h).
  Seconds step_time(const Scenario& scenario, const Job& job);

  /// Returns the same report as predict().
  Report report(const Scenario& scenario, Job job);

 private:
  std::vector<CostModel> models_;
  std::optional<Fabric> fabric_;  ///< unset if one simulation does not determine the step time
  std::vector<ScheduledWay> ways_;
  KnownChannels channels_;
  std::unique_ptr<FlowSolver> solver_ = make_quick_solver();
};

}  // namespace stepcast
