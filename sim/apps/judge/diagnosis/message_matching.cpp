#include "sim/apps/judge/diagnosis/message_matching.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "sim/base/numerics/statistics.h"

namespace stepcast {
namespace {

/// A send and a receive can be matched only if their end times differ by at most this many
/// microseconds. Training on CPUs needs a larger tolerance, because a Gloo message ends only when
/// the operating system wakes its thread.
constexpr Micros kMessageTolerance = 100, kCpuMessageTolerance = 10'000;
constexpr std::size_t kMaxOpenMessages = 256;

/// Returns, for each trace, the offset that converts its timestamps to the first trace's clock. The
/// offsets are estimated from collectives, which end at about the same time on all their ranks. If
/// no chain of collectives connects a rank to the first trace, the hosts' wall clocks are used
/// instead.
std::vector<Micros> clock_offsets(const TracedRun& run) {
  std::vector<std::optional<Micros>> known(run.traces.size());
  known[0] = 0;
  for (bool found = true; found;) {
    std::map<std::uint32_t, std::vector<double>> differences;
    for (const MatchedTransfer& meeting : run.meetings) {
      const auto anchor = std::ranges::find_if(
          meeting.members,
          [&](const MatchedTransfer::Member& m) { return known[m.trace].has_value(); });
      if (anchor == meeting.members.end()) continue;
      for (const MatchedTransfer::Member& member : meeting.members)
        if (!known[member.trace])
          differences[member.trace].push_back(run.op(*anchor).end - run.op(member).end +
                                              *known[anchor->trace]);
    }
    for (const auto& [trace, values] : differences) known[trace] = median(values);
    found = !differences.empty();
  }
  std::vector<Micros> offsets(known.size());
  for (std::size_t t = 0; t < known.size(); ++t)
    offsets[t] =
        known[t].value_or(run.traces[t].process.base_time - run.traces[0].process.base_time);
  return offsets;
}

struct TracedMessage {
  MatchedTransfer::Member member;
  const TracedCollective* what = nullptr;
  Micros end = 0;  ///< the end time, converted to the first trace's clock
  bool is_matched = false;
};

class MessageMatcher {
 public:
  MessageMatcher(TracedRun& run, const std::vector<MatchedTransfer::Member>& members)
      : run_(run),
        tolerance_(run.traces.front().on_cpu ? kCpuMessageTolerance : kMessageTolerance) {
    const std::vector<Micros> offsets = clock_offsets(run);
    messages_.reserve(members.size());
    for (const MatchedTransfer::Member& member : members)
      messages_.push_back({member, &run.traces[member.trace].collectives[run.op(member).detail],
                           run.op(member).end + offsets[member.trace]});
    std::ranges::stable_sort(messages_, {}, [](const TracedMessage& message) {
      return std::pair(message.what->group_id(), message.end);
    });
  }

  /// Pairs each send with a receive. Pipeline stages run in lockstep, so several receives may end
  /// at the same time as a send. The partner is then the rank whose receives coincide most often
  /// with this sender's sends.
  void pair_sends_with_receives() {
    std::map<std::pair<std::uint32_t, std::uint32_t>, std::size_t> coincidences;
    const auto count = [&](const TracedMessage& one, const TracedMessage& other) -> std::size_t& {
      const std::uint32_t a = one.member.trace, b = other.member.trace;
      return coincidences[one.what->direction > 0 ? std::pair(a, b) : std::pair(b, a)];
    };
    for (std::size_t i = 0; i < messages_.size(); ++i)
      for_later_partners(i, [&](const TracedMessage& other) { ++count(messages_[i], other); });
    for (std::size_t i = 0; i < messages_.size(); ++i) {
      TracedMessage& own = messages_[i];
      TracedMessage* best = nullptr;
      for_later_partners(i, [&](TracedMessage& other) {
        if (best == nullptr || count(own, other) > count(own, *best)) best = &other;
      });
      if (best == nullptr) continue;
      own.is_matched = best->is_matched = true;
      run_.meetings.push_back({.members = {own.member, best->member}});
    }
  }

  /// Groups the still unmatched messages that end at about the same time, and adds a
  /// MatchedTransfer for each group. A group may have more than two members, because a batch of
  /// sends and receives may have peers on several ranks.
  void join_the_rest() {
    std::vector<std::vector<const TracedMessage*>> sets;
    std::size_t oldest = 0;  // the first set that a message may still join
    for (const TracedMessage& next : messages_) {
      if (next.is_matched) continue;
      while (oldest < sets.size() && (!end_together(*sets[oldest].front(), next) ||
                                      sets.size() - oldest > kMaxOpenMessages))
        ++oldest;
      const auto is_partner = [&](const TracedMessage* other) { return may_meet(next, *other); };
      std::size_t set = oldest;
      while (set < sets.size() && !std::ranges::all_of(sets[set], is_partner)) ++set;
      if (set == sets.size()) sets.emplace_back();
      sets[set].push_back(&next);
    }
    for (const std::vector<const TracedMessage*>& set : sets) {
      MatchedTransfer& meeting = run_.meetings.emplace_back();
      for (const TracedMessage* message : set) meeting.members.push_back(message->member);
    }
  }

 private:
  bool end_together(const TracedMessage& earlier, const TracedMessage& later) const {
    return later.end - earlier.end <= tolerance_ &&
           earlier.what->group_id() == later.what->group_id();
  }

  bool may_meet(const TracedMessage& one, const TracedMessage& other) const {
    const auto may_be_peer = [&](const TracedMessage& message, const TracedMessage& peer) {
      return message.what->peer < 0 ||
             message.what->peer == run_.traces[peer.member.trace].process.rank;
    };
    const int directions = one.what->direction * other.what->direction;
    return one.member.trace != other.member.trace &&
           (directions == 0 ||
            (directions < 0 && may_be_peer(one, other) && may_be_peer(other, one)));
  }

  /// Calls `visit` for each unmatched message after `messages_[index]` that could be its matching
  /// send or receive.
  template <typename Visitor>
  void for_later_partners(std::size_t index, const Visitor& visit) {
    const TracedMessage& own = messages_[index];
    if (own.is_matched || own.what->direction == 0) return;
    const std::size_t last = std::min(index + kMaxOpenMessages, messages_.size() - 1);
    for (std::size_t i = index + 1; i <= last && end_together(own, messages_[i]); ++i)
      if (TracedMessage& other = messages_[i];
          !other.is_matched && other.what->direction != 0 && may_meet(own, other))
        visit(other);
  }

  TracedRun& run_;
  Micros tolerance_;
  std::vector<TracedMessage> messages_;  ///< sorted by process group, and then by end time
};

}  // namespace

void match_messages(TracedRun& run, const std::vector<MatchedTransfer::Member>& messages) {
  if (messages.empty()) return;
  MessageMatcher matcher(run, messages);
  matcher.pair_sends_with_receives();
  matcher.join_the_rest();
}

}  // namespace stepcast
