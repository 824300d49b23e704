// Simulates many plans of one scenario, and reuses setup work between them. State that is
// independent of the plan is built once. State that depends on the parallel degrees is built once
// per combination of degrees.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/engine/known_channels.h"
#include "sim/engine/prepared_job.h"
#include "sim/network/flow_solver.h"
#include "sim/network/scheduled_way.h"
#include "sim/predict/result/step_report.h"
#include "sim/predict/step_mix.h"
#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

class PlanTimer {
 public:
  explicit PlanTimer(const Scenario& question, MixDetail detail = MixDetail::kFull);

  /// Simulates `job` and returns the same report as predict(), except for rounding differences
  /// between network solvers (network/flow_solver.h). `scenario` must be the constructor's scenario
  /// with a candidate plan filled in. `job` holds that plan's programs, and `memory` is their
  /// memory_report().
  Report report(const Scenario& scenario, const Job& job, const Report& memory);
  /// Returns the same without the links between switches. It simulates only two tiles of a large
  /// job where that is exact (engine/tiles.h). If it throws, `job` may have lost its programs.
  Report report_by_tiles(const Scenario& scenario, Job& job, const Report& memory);
  /// Returns EngineChoices::simulated_share of the last simulation.
  double simulated_share() const { return simulated_share_; }

  /// Returns how many ranks report() would simulate for `job`, or 0 if that is unknown. Each class
  /// of equivalent ranks is simulated as one rank. A later report() of the same job reuses this
  /// analysis.
  std::size_t count_simulated_ranks(const Job& job);

  /// Returns whether the network uses hashed (ECMP) routing. Plans are then timed with one random
  /// choice of routes, whereas predict() takes the median of several.
  bool uses_one_route_draw() const { return network_ && network_->fabric().num_route_draws() > 1; }
  /// Returns how many ranks the last simulation contained, or 0 if that is unknown. Each class of
  /// equivalent ranks is simulated as one rank.
  std::size_t simulated_ranks() const { return simulated_ranks_; }
  /// Returns the number of simulations run so far. A plan takes one simulation per microbatch
  /// shape.
  std::int64_t simulations() const { return simulations_; }

 private:
  KnownChannels& network();
  PreparedJob prepared(const Job& job, KnownChannels& network) const;
  Simulation run(const Job& job, KnownChannels& network);

  std::vector<CostModel> models_;
  MixDetail detail_;
  /// The cluster, or nothing if it has several device types, or if ranks share a GPU.
  std::optional<Topology> topology_;
  std::int64_t num_gpus_;
  std::shared_ptr<KnownChannels> network_;  ///< built when it is first needed
  std::map<std::pair<std::size_t, GroupScale>, KnownChannels>
      tile_fabrics_;  ///< by number of ranks
  std::vector<ScheduledWay> ways_;
  std::size_t simulated_ranks_ = 0;
  std::int64_t simulations_ = 0;
  double simulated_share_ = 1;
  std::unique_ptr<FlowSolver> solver_ = make_quick_solver();
};

}  // namespace stepcast
