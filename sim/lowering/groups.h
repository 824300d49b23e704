// The kinds of groups that ranks form, as a table: who is in a group, and how reports call it. A
// new one is a row in groups.cpp, or one that the caller of lower() brings along.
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
  std::string name;              ///< what SlotExchange::over says: "tensor"
  std::vector<Axis> differs_in;  ///< members have all other coordinates in common
  std::string report_key{};      ///< as ChannelRow's, as is the next
  std::string report_line{};
  std::string track{};  ///< of its stream in traces
  /// Whether the plan has such groups. Groups of one rank are left out by themselves.
  bool (*exists)(const Model&, const Plan&) = [](const Model&, const Plan&) { return true; };
  /// Whether the rank is in one.
  bool (*has)(const Plan&, const RankCoordinates&) = [](const Plan&, const RankCoordinates&) {
    return true;
  };
  /// Where such ranks form several groups: members have this number in common, too. Counted from 0
  /// in the order in which ranks are visited.
  std::int64_t (*part)(const Plan&, const RankCoordinates&) =
      [](const Plan&, const RankCoordinates&) { return std::int64_t{0}; };
};

/// The rows that a plan needs: first those that every program has, in the order of Channel, then
/// further ones of the table, then `more`.
std::vector<GroupRow> groups_of(const Model& model, const Plan& plan,
                                std::span<const GroupRow> more);
inline constexpr std::size_t kNumFirstGroups = 4;

/// Fills Job::groups and what ranks know of them. Rows have the number of their channel, but those
/// behind the first ones, which follow behind all channels that every program has.
void place_groups(Job& job, const Model& model, const Plan& plan, std::span<const GroupRow> rows);
Channel channel_of_group(std::size_t row);
/// The group of a row that the rank at `at` is in, in communicator order.
std::vector<Rank> members_of(const GroupRow& row, const Plan& plan, const RankCoordinates& at);

/// How a stage reaches a group of which it runs collectives between its kernels.
struct GroupChannel {
  std::string name;
  Channel channel{};
  Stream stream{};
  EventId gathered = kNone, reduced = kNone;  ///< how compute waits for its collectives

  EventId done(CollectiveKind kind) const {
    return kind == CollectiveKind::kAllGather ? gathered : reduced;
  }
};

/// Whether tokens travel over such a group, to their experts or back.
bool leads_to_experts(std::string_view group);

/// The tensor and data groups, and those behind the first rows. Declares their channels, streams
/// and events; users of the data group bring their events. `within_pass`: where passes take turns,
/// each waits for its own tokens.
class GroupChannels {
 public:
  GroupChannels(ProgramBuilder& program, std::span<const GroupRow> rows,
                Scope within_pass = Scope::kStep);
  /// InternalError when no row has that name.
  const GroupChannel& find(std::string_view name) const;

 private:
  std::vector<GroupChannel> channels_;
};

}  // namespace stepcast
