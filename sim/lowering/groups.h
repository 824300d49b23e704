// The kinds of process groups (tensor-parallel, data-parallel, ...): their members, and their names
// in reports. To add a kind, add a GroupRow to the table in groups.cpp or pass one to lower().
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/lowering/stage_writer.h"
#include "sim/model/model.h"
#include "sim/plan/rank_grid.h"
#include "sim/program/job.h"

namespace stepcast {

/// A kind of process group, such as the tensor-parallel groups: its members and its names.
struct GroupRow {
  std::string name;  ///< the lookup key, such as "tensor"; SlotExchange::over uses it
  /// The axes of the rank grid that a group spans. Its ranks have equal coordinates on all other
  /// axes.
  std::vector<Axis> differs_in;
  /// `report_key` is the JSON key under which reports sum the time spent waiting for this group's
  /// collectives. `report_line` is the label in the text report.
  std::string report_key{};
  std::string report_line{};
  std::string track{};  ///< name of the group's stream in traces
  /// Returns whether the plan uses this kind of process group. Groups of one rank are omitted
  /// automatically.
  bool (*exists)(const Model&, const Plan&) = [](const Model&, const Plan&) { return true; };
  /// Returns whether the rank belongs to a process group of this kind.
  bool (*has)(const Plan&, const RankCoordinates&) = [](const Plan&, const RankCoordinates&) {
    return true;
  };
  /// Returns the rank's subgroup index, like the color of MPI_Comm_split: only ranks with equal
  /// indices form a group. Indices count from 0 in the order in which ranks are visited.
  std::int64_t (*part)(const Plan&, const RankCoordinates&) =
      [](const Plan&, const RankCoordinates&) { return std::int64_t{0}; };
};

/// Returns the kinds of process groups (tensor-parallel, data-parallel, ...) that a plan needs. The
/// result always starts with "tensor", "data", "embedding" and "model", in the order of enum
/// Channel. The other built-in kinds that the plan uses follow, and then the kinds in `more`.
std::vector<GroupRow> groups_of(const Model& model, const Plan& plan,
                                std::span<const GroupRow> more);
inline constexpr std::size_t kNumFirstGroups = 4;

/// Creates the process groups that `rows` describe: fills Job::groups and each rank's membership.
/// Each row gets a communicator number (Channel). For the first kNumFirstGroups rows, this number
/// is the row's index. Later rows are numbered after all built-in channels.
void place_groups(Job& job, const Model& model, const Plan& plan, std::span<const GroupRow> rows);
Channel channel_of_group(std::size_t row);
/// Returns the ranks, in communicator order, of the process group of kind `row` that contains the
/// rank at `at`.
std::vector<Rank> members_of(const GroupRow& row, const Plan& plan, const RankCoordinates& at);

/// The communicator, stream and completion events that a pipeline stage uses for the collectives of
/// one process group.
struct GroupChannel {
  std::string name;
  Channel channel{};
  Stream stream{};
  /// The completion events of all-gathers (`gathered`) and of all other collectives (`reduced`).
  /// The compute stream waits on them.
  EventId gathered = kNone, reduced = kNone;

  EventId done(CollectiveKind kind) const {
    return kind == CollectiveKind::kAllGather ? gathered : reduced;
  }
  /// Returns the in-place all-reduce of `views`, which have `elements` of `dtype` in total.
  CollectiveOp all_reduce(const std::vector<View>& views, std::int64_t elements, Dtype dtype) const;
};

/// Returns whether the group carries MoE token dispatch or combine.
bool leads_to_experts(std::string_view group);

/// Declares the communicators (channels), streams and events of a pipeline stage's process groups:
/// the tensor-parallel group, the data-parallel group, and the optional groups after the first
/// kNumFirstGroups rows. The data-parallel group gets no events; callers supply their own.
/// `within_pass` is the scope of the events for MoE dispatch and combine. Interleaved passes need
/// separate events, so that each pass waits only for its own tokens.
class GroupChannels {
 public:
  GroupChannels(ProgramBuilder& program, std::span<const GroupRow> rows,
                Scope within_pass = Scope::kStep);
  /// Returns the channel, stream and events of the process group called `name`. Throws
  /// InternalError if there is none.
  const GroupChannel& find(std::string_view name) const;

 private:
  std::vector<GroupChannel> channels_;
};

}  // namespace stepcast
