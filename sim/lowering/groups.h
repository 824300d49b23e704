// The table of process group kinds: their members, and their names in reports. To add a kind, add a
// row in groups.cpp or pass one to lower().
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

/// A row of the table.
struct GroupRow {
  std::string name;              ///< matches SlotExchange::over: "tensor"
  std::vector<Axis> differs_in;  ///< members have all other coordinates in common
  std::string report_key{};      ///< as in ChannelRow, like report_line
  std::string report_line{};
  std::string track{};  ///< name of the group's stream in traces
  /// Returns whether the plan has such groups. Groups of one rank are omitted automatically.
  bool (*exists)(const Model&, const Plan&) = [](const Model&, const Plan&) { return true; };
  /// Returns whether the rank belongs to such a group.
  bool (*has)(const Plan&, const RankCoordinates&) = [](const Plan&, const RankCoordinates&) {
    return true;
  };
  /// Splits the ranks further: members of a group also share this index. It counts from 0 in the
  /// order in which ranks are visited.
  std::int64_t (*part)(const Plan&, const RankCoordinates&) =
      [](const Plan&, const RankCoordinates&) { return std::int64_t{0}; };
};

/// Returns the rows that a plan needs: those that every program has, in Channel order, then further
/// rows of the table, then `more`.
std::vector<GroupRow> groups_of(const Model& model, const Plan& plan,
                                std::span<const GroupRow> more);
inline constexpr std::size_t kNumFirstGroups = 4;

/// Fills Job::groups and each rank's membership. The first kNumFirstGroups rows use the channel
/// with their index; later rows use channels after all those that every program has.
void place_groups(Job& job, const Model& model, const Plan& plan, std::span<const GroupRow> rows);
Channel channel_of_group(std::size_t row);
/// Returns the members of the row's group that contains the rank at `at`, in communicator order.
std::vector<Rank> members_of(const GroupRow& row, const Plan& plan, const RankCoordinates& at);

/// The channel, stream and events with which a stage runs a group's collectives between its
/// kernels.
struct GroupChannel {
  std::string name;
  Channel channel{};
  Stream stream{};
  EventId gathered = kNone, reduced = kNone;  ///< events on which compute waits for the collectives

  EventId done(CollectiveKind kind) const {
    return kind == CollectiveKind::kAllGather ? gathered : reduced;
  }
};

/// Returns whether the group carries MoE token dispatch or combine.
bool leads_to_experts(std::string_view group);

/// Declares the channels, streams and events of the tensor and data groups and of all groups after
/// the first rows. Users of the data group supply their own events. `within_pass` lets interleaved
/// passes each wait for their own tokens.
class GroupChannels {
 public:
  GroupChannels(ProgramBuilder& program, std::span<const GroupRow> rows,
                Scope within_pass = Scope::kStep);
  /// Returns the group called `name`. Throws InternalError if there is none.
  const GroupChannel& find(std::string_view name) const;

 private:
  std::vector<GroupChannel> channels_;
};

}  // namespace stepcast
