#include "sim/program/verify_places.h"

#include <string>

#include "sim/program/channels.h"
#include "sim/program/op_text.h"

namespace stepcast {
namespace {

class PlaceCheck {
 public:
  PlaceCheck(const Job& job, Findings& findings) : job_(job), findings_(findings) {}

  void run() {
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank) check_rank(rank);
    for (std::uint32_t group = 0; group < job_.groups.size(); ++group) check_group(group);
    if (!findings_.empty()) return;  // what programs need is asked of sound places only
    check_needs();
  }

 private:
  void add(Rank rank, const std::string& message) {
    findings_.add([&] { return "rank " + std::to_string(rank) + " " + message; });
  }

  void check_rank(Rank rank) {
    const RankPlace& place = job_.ranks[rank];
    if (place.program >= job_.programs.size())
      return add(rank, "runs program " + std::to_string(place.program) + ", which does not exist");
    const Program& program = job_.programs[place.program];
    for (std::size_t c = 0; c < place.channels.size(); ++c) {
      if (place.channels[c] == kNone) continue;
      const Channel channel = static_cast<Channel>(c);
      if (c >= program.channels.size())
        add(rank, "is a member of communicator " + std::to_string(c) +
                      ", which its list of operations does not declare");
      else if (is_group(program, channel))
        check_membership(rank, channel, place.channels[c]);
      else
        check_neighbour(rank, program, channel, place.channels[c]);
    }
  }

  void check_membership(Rank rank, Channel channel, std::uint32_t group) {
    if (group >= job_.groups.size() || job_.groups[group].channel != channel)
      add(rank, "names group " + std::to_string(group) + ", which is not a " + name(rank, channel) +
                    " group");
    else
      ++named_by_[group];
  }

  void check_neighbour(Rank rank, const Program& program, Channel channel, Rank other) {
    const ChannelRow& row = row_of(program, channel);
    if (other < job_.ranks.size() && job_.ranks[other].at(row.meets) == rank) return;
    const bool sends = row.kind == ChannelKind::kSend;
    add(rank, (sends ? "sends to rank " : "receives from rank ") + std::to_string(other) +
                  " as its " + row.name + ", which does not " +
                  (sends ? "receive from it" : "send to it"));
  }

  const std::string& name(Rank rank, Channel channel) const {
    return name_of(job_.programs[job_.ranks[rank].program], channel);
  }

  /// Members are different ranks that name this group, and nobody else names it.
  void check_group(std::uint32_t id) {
    const Group& group = job_.groups[id];
    const auto channel = static_cast<std::size_t>(group.channel);
    last_group_[channel].resize(job_.ranks.size(), kNone);
    for (const Rank rank : group.ranks) {
      if (rank >= job_.ranks.size() || job_.ranks[rank].channels[channel] != id)
        add(rank, "is in group " + std::to_string(id) +
                      ", but its own list of groups does not include that group");
      else if (last_group_[channel][rank] == id)
        add(rank, "is in group " + std::to_string(id) + " twice");
      else
        last_group_[channel][rank] = id;
    }
    if (named_by_[id] > group.ranks.size())
      findings_.add([&] {
        return "group " + std::to_string(id) + " has " + std::to_string(group.ranks.size()) +
               " ranks, but " + std::to_string(named_by_[id]) + " ranks refer to it";
      });
  }

  void check_needs() {
    std::vector<std::vector<bool>> used;
    for (const Program& program : job_.programs) used.push_back(channels_used(program));
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank) {
      const RankPlace& place = job_.ranks[rank];
      const Program& program = job_.programs[place.program];
      for (std::size_t c = 0; c < program.channels.size(); ++c)
        if (used[place.program][c] && place.channels[c] == kNone)
          add(rank, "(" + program.name + ") has no " + missing(program.channels[c]));
    }
  }
  static std::string missing(const ChannelRow& row) {
    if (row.kind == ChannelKind::kGroup) return row.name + " group to meet in";
    return row.name + " rank to " + (row.kind == ChannelKind::kSend ? "send to" : "receive from");
  }

  const Job& job_;
  Findings& findings_;
  std::vector<std::size_t> named_by_ = std::vector<std::size_t>(job_.groups.size());
  std::array<std::vector<std::uint32_t>, kMaxChannels> last_group_;  // by channel, then rank
};

}  // namespace

void check_places(const Job& job, Findings& findings) { PlaceCheck(job, findings).run(); }

}  // namespace stepcast
