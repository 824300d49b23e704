// Computes the times of a plan's collectives and pipeline messages on a network without other
// traffic.
//
// These times are lower bounds, because other flows can only take bandwidth away. With ECMP
// routing, the time under one hash seed is not a bound for other seeds, so transfers between nodes
// are given a time of 0.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "sim/apps/choose/search/bounds/idle_stretch.h"
#include "sim/cost/cost_model.h"
#include "sim/lowering/groups.h"
#include "sim/network/group_geometry.h"
#include "sim/plan/fields/fields.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

// Computes and caches the sizes of the messages between pipeline stages. The sizes are read from
// the program generated for a small two-stage pipeline, which avoids duplicating the program
// generator's rules here.

struct BoundaryMessages {
  Bytes activation, gradient;
  bool awaited = false;  ///< whether later kernels wait for a send to complete
};

class BoundaryTable {
 public:
  /// Creates an empty cache of pipeline message sizes. Keeps a reference to `scenario`.
  explicit BoundaryTable(const Scenario& scenario) : scenario_(scenario) {}

  /// Returns the sizes of the activation and gradient messages between the plan's pipeline stages.
  /// The reference is valid for the lifetime of this table.
  const BoundaryMessages& of(const Plan& plan);

 private:
  const Scenario& scenario_;
  std::map<PlanKey, BoundaryMessages> entries_;
};

class IdleNetwork {
 public:
  /// Creates the scenario's network without any traffic. Keeps references to both arguments.
  IdleNetwork(const Scenario& scenario, const std::vector<CostModel>& models);

  /// Selects the rank layout of `plan` (its tp, cp, pp, dp and shard_group) for subsequent queries.
  /// Returns whether the layout differs from the previously selected layout.
  bool set_grid(const Plan& plan);
  /// Returns whether the communicator `channel` spans several data-parallel replicas. The lower
  /// bounds assume that such collectives overlap with compute. Returns false for MoE communicators
  /// that block compute: token dispatch without EP overlap, and expert tensor parallelism.
  bool joins_replicas(Channel channel) const;
  /// Returns a lower bound on the time of one collective, in seconds. The collective is timed
  /// without contention on the process group of each pipeline stage's first rank, and the minimum
  /// is returned. Collectives on gradients and parameters are timed only on the first stage.
  /// Returns 0 for groups of one rank, and for groups that span nodes with ECMP routing.
  double seconds(const ChannelTransfer& transfer);
  std::vector<double> seconds(const std::vector<ChannelTransfer>& transfers);
  /// Returns the seconds of a message between the first ranks of two stages, or 0 if unknown.
  double message(std::int64_t from_stage, std::int64_t to_stage, Bytes size) const;
  /// Returns a lower bound on the seconds that `stage` needs to send messages to the next and the
  /// previous stage simultaneously. The bound is the time that a link shared by both routes needs
  /// to carry both messages.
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
    /// Caches the process groups on which a channel's collectives are timed. The key is the pair of
    /// arguments of groups_on().
    std::map<std::pair<Channel, bool>, std::vector<Group*>> groups;
  };

  /// Returns the cached process group of `ranks`. Set `exchanges` if the group will be used to time
  /// all-to-alls or ring shifts. The link loads of those two collectives are expensive to compute,
  /// so they are computed only if `exchanges` is set.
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
