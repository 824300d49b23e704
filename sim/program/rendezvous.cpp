#include "sim/program/rendezvous.h"

#include <algorithm>
#include <array>
#include <bit>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "sim/base/error.h"
#include "sim/program/channels.h"
#include "sim/program/in_order_run.h"
#include "sim/program/issue_order.h"
#include "sim/program/op_text.h"

namespace stepcast {
namespace {

/// Where ranks meet: a way of messages between two, or a group with several members inside.
using Place = std::uint32_t;

struct MeetingPoint {
  Place place = kNone;       ///< kNone: meets nobody
  std::uint32_t number = 0;  ///< at the place
  auto operator<=>(const MeetingPoint&) const = default;
};

/// A stream of a member, as a station on the way from one who waits to what it waits for.
struct Station {
  std::size_t member = 0;
  Stream stream{};
  bool operator==(const Station&) const = default;
};

/// Only ops that meet somebody can keep others waiting, and host waits the CPU; all else enters as
/// order between them (issue_order.h).
template <int kStreams>
class Rendezvous {
 public:
  Rendezvous(const Job& job, const std::vector<Rank>& pipeline) : job_(job) {
    members_.reserve(pipeline.size());
    for (const Rank rank : pipeline) {
      const std::uint32_t id = job.ranks[rank].program;
      const Program& program = job.programs[id];
      const auto order =
          orders_.try_emplace(id, program, std::vector<std::uint8_t>(program.blocks.size(), 1))
              .first;
      members_.push_back(
          {.rank = rank,
           .program = &program,
           .order = IssueOrder<kStreams>(order->second, called_microbatches(program))});
    }
    find_places();
    for (Member& member : members_) list_ops(member);
  }

  /// Issues one call per rank and round, which keeps queues short.
  void run() {
    bool moved = true;
    while (moved) {
      moved = false;
      for (std::size_t m = 0; m < members_.size(); ++m)
        if (issue_call(m)) moved = true;
    }
  }

  bool finished() const {
    return std::ranges::all_of(members_, [](const Member& member) {
      return member.call == member.program->calls.size() && member.waiting == 0;
    });
  }

  std::string describe_stuck() const {
    std::vector<Station> visited;
    std::string text = "deadlock";
    for (Station at = first_stuck();;) {
      if (std::ranges::find(visited, at) != visited.end()) return text;
      visited.push_back(at);
      const Member& member = members_[at.member];
      const Issued& head = member.queue(at.stream).front();
      std::string why;
      const Station next = blocker(at, why);
      text += (visited.size() == 1 ? ": rank " : "; rank ") + std::to_string(member.rank) + " in " +
              place_of(*member.program, head.call, head.op) + " " + why;
      at = next;
    }
  }

 private:
  using Clock = StreamClock<kStreams>;

  /// An op that meets somebody, was issued and has not ended.
  struct Issued {
    std::uint32_t call = 0;
    std::uint32_t op = 0;
    std::uint32_t position = 0;  ///< on its stream
    Clock after;                 ///< positions of own streams that must have ended
    MeetingPoint meeting;
    bool arrived = false;
  };
  struct Member {
    Rank rank = 0;
    const Program* program = nullptr;
    IssueOrder<kStreams> order;
    std::vector<std::vector<std::uint32_t>> ops = {};  ///< by block: those that meet, host waits
    std::array<std::deque<Issued>, kStreams> streams = {};
    std::uint32_t waiting = 0;  ///< streams, as bits, with something in their queue
    std::array<std::uint32_t, kMaxChannels> met = {};  ///< ops issued by channel
    std::array<Place, kMaxChannels> places = no_channels();
    std::uint32_t call = 0;  ///< the CPU's place
    std::size_t at = 0;

    std::deque<Issued>& queue(Stream stream) { return streams[static_cast<std::size_t>(stream)]; }
    const std::deque<Issued>& queue(Stream stream) const {
      return streams[static_cast<std::size_t>(stream)];
    }
    /// The first stream on which an op has not ended that `after` asks for.
    std::optional<Stream> held_back_by(const Clock& after) const {
      for (std::uint32_t rest = waiting; rest != 0; rest &= rest - 1) {
        const auto stream = static_cast<Stream>(std::countr_zero(rest));
        if (queue(stream).front().position <= after[stream]) return stream;
      }
      return std::nullopt;
    }
  };

  Place open(std::vector<std::size_t> participants) {
    participants_.push_back(std::move(participants));
    arrivals_.emplace_back();
    return static_cast<Place>(participants_.size() - 1);
  }

  void find_places() {
    std::map<Rank, std::size_t> member_of;
    std::map<std::uint32_t, std::vector<std::pair<std::size_t, std::size_t>>> groups;
    for (std::size_t m = 0; m < members_.size(); ++m) member_of[members_[m].rank] = m;
    for (std::size_t m = 0; m < members_.size(); ++m) {
      const RankPlace& place = job_.ranks[members_[m].rank];
      const std::vector<ChannelRow>& rows = members_[m].program->channels;
      for (std::size_t c = 0; c < rows.size(); ++c) {
        if (place.channels[c] == kNone) continue;
        if (rows[c].kind == ChannelKind::kGroup) groups[place.channels[c]].emplace_back(m, c);
        if (rows[c].kind != ChannelKind::kSend) continue;
        const std::size_t other = member_of.at(place.channels[c]);
        const Place way = open({m, other});
        members_[m].places[c] = way;
        members_[other].places[static_cast<std::size_t>(rows[c].meets)] = way;
      }
    }
    for (const auto& [group, inside] : groups) {
      if (inside.size() < 2) continue;
      std::vector<std::size_t> participants;
      for (const auto& [member, channel] : inside) participants.push_back(member);
      const Place place = open(participants);
      for (const auto& [member, channel] : inside) members_[member].places[channel] = place;
    }
  }

  static Place place_of_op(const Member& member, const Op& op) {
    const auto channel = channel_of(op.what);
    return channel ? member.places[static_cast<std::size_t>(*channel)] : kNone;
  }

  static void list_ops(Member& member) {
    for (const Block& block : member.program->blocks) {
      std::vector<std::uint32_t>& ops = member.ops.emplace_back();
      for (std::uint32_t i = 0; i < block.ops.size(); ++i)
        if (std::holds_alternative<HostWait>(block.ops[i].what) ||
            place_of_op(member, block.ops[i]) != kNone)
          ops.push_back(i);
    }
  }

  /// Issues up to the end of a call, or up to a host wait. True when the CPU got on.
  bool issue_call(std::size_t m) {
    Member& member = members_[m];
    const std::vector<Call>& calls = member.program->calls;
    if (member.call == calls.size()) return false;
    const std::vector<std::uint32_t>& ops = member.ops[calls[member.call].block];
    const std::size_t before = member.at;
    member.order.enter(calls[member.call]);
    while (member.at < ops.size() && issue(member, ops[member.at])) ++member.at;
    const bool call_issued = member.at == ops.size();
    const bool moved = call_issued || member.at > before;
    if (call_issued) {
      member.order.leave();
      ++member.call;
      member.at = 0;
    }
    if (!ops.empty()) settle(m);
    return moved;
  }

  /// What must have ended before the host wait at `index` of the current call is over.
  static Clock awaited_by_host(const Member& member, std::uint32_t index, Stream stream) {
    const BlockOrder<kStreams>& block = member.order.block();
    Clock after = member.order.ended(block.before(index));
    after[stream] = member.order.position(stream, block.ops[index].number);
    return after;
  }

  /// False: a host wait that is not over.
  static bool issue(Member& member, std::uint32_t index) {
    const Op& op = member.program->blocks[member.program->calls[member.call].block].ops[index];
    if (std::holds_alternative<HostWait>(op.what))
      return !member.held_back_by(awaited_by_host(member, index, op.stream));
    const BlockOrder<kStreams>& block = member.order.block();
    const Channel channel = *channel_of(op.what);
    member.queue(op.stream).push_back(
        {.call = member.call,
         .op = index,
         .position = member.order.position(op.stream, block.ops[index].number),
         .after = member.order.ended(block.before(index)),
         .meeting = {.place = member.places[static_cast<std::size_t>(channel)],
                     .number = member.met[static_cast<std::size_t>(channel)]++}});
    member.waiting |= 1u << static_cast<unsigned>(op.stream);
    return true;
  }

  /// Lets everything run that can, from one member on.
  void settle(std::size_t first) {
    to_settle_.assign(1, first);
    while (!to_settle_.empty()) {
      const std::size_t m = to_settle_.back();
      to_settle_.pop_back();
      for (std::uint32_t rest = members_[m].waiting; rest != 0; rest &= rest - 1)
        while (advance_head(m, static_cast<Stream>(std::countr_zero(rest)))) continue;
    }
  }

  /// True when the head of the stream ended.
  bool advance_head(std::size_t m, Stream stream) {
    std::deque<Issued>& queue = members_[m].queue(stream);
    if (queue.empty() || queue.front().arrived || members_[m].held_back_by(queue.front().after))
      return false;
    queue.front().arrived = true;
    arrive({.member = m, .stream = stream}, queue.front().meeting);
    return queue.empty() || !queue.front().arrived;
  }

  /// Takes a copy of the meeting: it stands in a queue that loses its head here.
  void arrive(const Station& station, MeetingPoint meeting) {
    std::vector<Arrival>& arrivals = arrivals_[meeting.place];
    arrivals.push_back({.number = meeting.number, .station = station});
    const auto count = std::ranges::count(arrivals, meeting.number, &Arrival::number);
    if (static_cast<std::size_t>(count) < participants_[meeting.place].size()) return;
    for (const Arrival& arrival : arrivals)
      if (arrival.number == meeting.number) end_head(arrival.station);
    std::erase_if(arrivals,
                  [&](const Arrival& arrival) { return arrival.number == meeting.number; });
  }

  void end_head(const Station& station) {
    Member& member = members_[station.member];
    member.queue(station.stream).pop_front();
    if (member.queue(station.stream).empty())
      member.waiting &= ~(1u << static_cast<unsigned>(station.stream));
    if (to_settle_.empty() || to_settle_.back() != station.member)
      to_settle_.push_back(station.member);
  }

  // ---- a deadlock in words: from one that waits to what it waits for ----

  Station first_stuck() const {
    for (std::size_t m = 0; m < members_.size(); ++m)
      if (members_[m].waiting != 0)
        return {.member = m, .stream = static_cast<Stream>(std::countr_zero(members_[m].waiting))};
    STEPCAST_CHECK(false, "no stream is stuck");
  }

  Station blocker(const Station& at, std::string& why) const {
    const Member& member = members_[at.member];
    const Issued& head = member.queue(at.stream).front();
    if (const auto stream = member.held_back_by(head.after)) {
      why = "waits for an event of its stream " + name_of(*member.program, *stream);
      return {.member = at.member, .stream = *stream};
    }
    return missing_partner(head, why);
  }

  /// Where the partner's part of a meeting stands that has not come.
  Station missing_partner(const Issued& op, std::string& why) const {
    const auto has_arrived = [&](std::size_t m) {
      return std::ranges::any_of(arrivals_[op.meeting.place], [&](const Arrival& arrival) {
        return arrival.number == op.meeting.number && arrival.station.member == m;
      });
    };
    for (const std::size_t m : participants_[op.meeting.place]) {
      if (has_arrived(m)) continue;
      const Member& partner = members_[m];
      why = "waits for rank " + std::to_string(partner.rank);
      for (int s = 0; s < kStreams; ++s)
        for (const Issued& issued : partner.streams[s])
          if (issued.meeting == op.meeting) return {.member = m, .stream = static_cast<Stream>(s)};
      STEPCAST_CHECK(partner.call < partner.program->calls.size(), "sequences were not checked");
      const Call& call = partner.program->calls[partner.call];
      const std::uint32_t index = partner.ops[call.block][partner.at];
      const Stream awaited = partner.program->blocks[call.block].ops[index].stream;
      why += ", whose CPU waits in " + place_of(*partner.program, partner.call, index) +
             " for its stream " + name_of(*partner.program, awaited);
      // That stream may meet nobody itself, and wait for an event of one that does.
      const auto holding = partner.held_back_by(awaited_by_host(partner, index, awaited));
      return {.member = m, .stream = holding.value_or(awaited)};
    }
    STEPCAST_CHECK(false, "everybody came, and nothing happened");
  }

  /// Who has come to a meeting that others are missing from.
  struct Arrival {
    std::uint32_t number = 0;  ///< of the meeting at its place
    Station station;
  };

  const Job& job_;
  std::map<std::uint32_t, ProgramOrder<kStreams>> orders_;  // by program
  std::vector<Member> members_;
  std::vector<std::vector<std::size_t>> participants_;  // by place: members
  std::vector<std::vector<Arrival>> arrivals_;          // by place
  std::vector<std::size_t> to_settle_;
};

template <int kStreams>
std::string run(const Job& job, const std::vector<Rank>& pipeline) {
  Rendezvous<kStreams> rendezvous(job, pipeline);
  rendezvous.run();
  return rendezvous.finished() ? "" : rendezvous.describe_stuck();
}

}  // namespace

std::string find_deadlock(const Job& job, const std::vector<Rank>& pipeline) {
  if (ends_in_issue_order(job, pipeline)) return "";
  const auto program_of = [&](Rank rank) -> const Program& {
    return job.programs[job.ranks[rank].program];
  };
  const Rank widest =
      std::ranges::max(pipeline, {}, [&](Rank rank) { return program_of(rank).streams.size(); });
  return with_clock_width(program_of(widest),
                          [&](auto width) { return run<width()>(job, pipeline); });
}

}  // namespace stepcast
