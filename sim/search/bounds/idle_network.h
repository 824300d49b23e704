// Times of a plan's collectives and pipeline messages on a network without other traffic.
//
// They are lower bounds, because other flows can only take bandwidth away. If routes depend on an
// ECMP hash, one seed's time does not bound another's, so transfers between nodes count as 0.
#pragma once

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/lowering/groups.h"
#include "sim/network/group_geometry.h"
#include "sim/plan/fields/fields.h"
#include "sim/scenario/scenario.h"
#include "sim/search/bounds/idle_stretch.h"

namespace stepcast {

class IdleNetwork {
 public:
  /// Creates the scenario's network without any traffic. Keeps references to both arguments.
  IdleNetwork(const Scenario& scenario, const std::vector<CostModel>& models);

  /// Selects the rank grid for later queries, by tp, cp, pp, dp and shard_group. Returns whether
  /// the grid changed.
  bool set_grid(const Plan& plan);
  /// Returns whether the communicator spans several data-parallel replicas, so that the bounds
  /// assume that its collectives overlap with compute. The MoE communicators that kernels wait for
  /// are excluded: token dispatch without EP overlap, and expert tensor parallelism.
  bool joins_replicas(Channel channel) const;
  /// Returns a lower bound on the seconds of one collective: its time without contention on the
  /// fastest process group that contains the first rank of a pipeline stage. Collectives on
  /// gradients and parameters use the first stage's group. Returns 0 if there is no bound, which is
  /// the case for groups of one rank, and between nodes with ECMP routing.
  double seconds(const ChannelTransfer& transfer);
  std::vector<double> seconds(const std::vector<ChannelTransfer>& transfers);
  /// Returns the seconds of a message between the first ranks of two stages, or 0 if unknown.
  double message(std::int64_t from_stage, std::int64_t to_stage, Bytes size) const;
  /// Returns the seconds until a stage's simultaneous messages to the next and the previous stage
  /// have both arrived: the time that a shared link needs for the bytes of both.
  double both_messages(std::int64_t stage, Bytes to_next, Bytes to_previous) const;

 private:
  struct Group {
    explicit Group(GroupGeometry of) : geometry(std::move(of)) {}
    GroupGeometry geometry;
    std::vector<std::pair<TransferKey, double>> known;
  };

  /// The process groups of one combination of parallel degrees.
  struct Grid {
    std::vector<GroupRow> rows;
    std::map<std::pair<Channel, bool>, std::vector<Group*>> groups;  ///< the results of groups_on()
  };

  /// Returns the cached process group of `ranks`. With `exchanges`, it can also time all-to-alls
  /// and ring shifts, whose link loads are expensive to compute.
  Group& group_of(std::vector<std::uint32_t> ranks, bool exchanges);
  const std::vector<Group*>& groups_on(Channel channel, bool exchanges);
  PairGeometry way(std::int64_t from_stage, std::int64_t to_stage) const;
  double seconds_over(Group& group, const TransferKey& what) const;

  const Scenario& scenario_;
  const std::vector<CostModel>& models_;
  const Fabric fabric_;
  std::vector<ScheduledWay> ways_;
  std::map<std::vector<std::uint32_t>, std::unique_ptr<Group>> groups_;
  std::map<PlanKey, Grid> grids_;
  Grid* grid_ = nullptr;
  Plan plan_;
};

}  // namespace stepcast
