#include "kernels/runtime/live/message_order.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/program/channels.h"

namespace stepcast {
namespace {

/// A collective, a send or a receive of one rank.
struct TransferOp {
  std::uint32_t op = 0;  ///< the op's index among all ops of the rank's step
  Channel channel{};
  ChannelKind kind{};
  Channel peer_channel{};  ///< the Channel that the other participants use for this transfer
};

std::vector<TransferOp> transfers_of(const Program& program) {
  std::vector<TransferOp> transfers;
  std::uint32_t index = 0;
  for (const Call& call : program.calls)
    for (const Op& op : program.blocks[call.block].ops) {
      if (const auto channel = channel_of(op.what)) {
        const ChannelRow& row = row_of(program, *channel);
        transfers.push_back(
            {.op = index, .channel = *channel, .kind = row.kind, .peer_channel = row.meets});
      }
      ++index;
    }
  return transfers;
}

/// Simulates a step with ranks that block at each transfer.
class BlockingRun {
 public:
  explicit BlockingRun(const Job& job) : job_(job), postponed_(job.ranks.size()) {
    for (const Program& program : job.programs) transfers_.push_back(transfers_of(program));
    for (const RankPlace& place : job.ranks) ranks_.push_back({.ahead = transfers_[place.program]});
  }

  std::vector<std::vector<PostponedSend>> run() && {
    for (;;) {
      // First complete the transfers that do not push a postponed send further back, so that
      // postponed sends are issued as early as possible.
      if (finish_transfers_that_delay_no_send() || finish_any_transfer()) continue;
      const auto blocked =
          std::ranges::find_if(ranks_, [](const Progress& rank) { return !rank.ahead.empty(); });
      if (blocked == ranks_.end()) return std::move(postponed_);
      postpone_one_send(cycle_from(static_cast<Rank>(blocked - ranks_.begin())));
    }
  }

 private:
  struct Progress {
    /// The rank's remaining transfers; it is blocked at ahead.front().
    std::span<const TransferOp> ahead;
    std::vector<TransferOp> unsent = {};  ///< postponed sends that are still pending, oldest first
    /// The highest op index among the transfers that the rank has issued.
    std::uint32_t last_issued = 0;

    bool is_at(Channel channel) const { return !ahead.empty() && ahead.front().channel == channel; }
    TransferOp pass_next() {
      const TransferOp next = ahead.front();
      ahead = ahead.subspan(1);
      return next;
    }
  };

  bool has_postponed(Rank rank, Channel channel) const {
    return std::ranges::count(ranks_[rank].unsent, channel, &TransferOp::channel) > 0;
  }

  /// Returns a rank that `rank` is waiting for: a participant in its next transfer that has not yet
  /// reached that transfer. Returns nullopt if all participants are ready.
  std::optional<Rank> awaited_by(Rank rank) const {
    const TransferOp& next = ranks_[rank].ahead.front();
    const std::uint32_t other = job_.ranks[rank].at(next.channel);
    if (next.kind == ChannelKind::kGroup) {
      for (const Rank member : job_.groups[other].ranks)
        if (!ranks_[member].is_at(next.channel)) return member;
      return std::nullopt;
    }
    if (ranks_[other].is_at(next.peer_channel) || has_postponed(other, next.peer_channel))
      return std::nullopt;
    return other;
  }

  /// Returns whether the rank's next transfer can complete. A point-to-point message is completed
  /// from the receiver's side, so this is false for a send.
  bool can_finish(Rank rank) const {
    const std::span<const TransferOp> ahead = ranks_[rank].ahead;
    return !ahead.empty() && ahead.front().kind != ChannelKind::kSend && !awaited_by(rank);
  }

  /// Returns whether a participant in `rank`'s next transfer has a postponed send that would have
  /// to wait for this transfer.
  bool delays_a_send(Rank rank) const {
    const TransferOp& next = ranks_[rank].ahead.front();
    const std::uint32_t other = job_.ranks[rank].at(next.channel);
    const auto has_unsent = [&](Rank member) { return !ranks_[member].unsent.empty(); };
    if (next.kind == ChannelKind::kGroup)
      return std::ranges::any_of(job_.groups[other].ranks, has_unsent);
    return !has_postponed(other, next.peer_channel) && (has_unsent(rank) || has_unsent(other));
  }

  bool finish_transfers_that_delay_no_send() {
    bool has_moved = false;
    for (Rank rank = 0; rank < ranks_.size(); ++rank) {
      if (!can_finish(rank) || delays_a_send(rank)) continue;
      finish_next_transfer(rank);
      has_moved = true;
    }
    return has_moved;
  }

  /// Among the transfers that can complete, completes the one with the lowest op index. Returns
  /// false if no transfer can complete.
  bool finish_any_transfer() {
    std::optional<Rank> first;
    for (Rank rank = 0; rank < ranks_.size(); ++rank)
      if (can_finish(rank) &&
          (!first || ranks_[rank].ahead.front().op < ranks_[*first].ahead.front().op))
        first = rank;
    if (first) finish_next_transfer(*first);
    return first.has_value();
  }

  void finish_next_transfer(Rank rank) {
    const TransferOp next = ranks_[rank].ahead.front();
    const std::uint32_t other = job_.ranks[rank].at(next.channel);
    if (next.kind == ChannelKind::kGroup) {
      for (const Rank member : job_.groups[other].ranks) issue(member, ranks_[member].pass_next());
    } else {
      issue(other, take_oldest_send(ranks_[other], next.peer_channel));
      issue(rank, ranks_[rank].pass_next());
    }
  }

  static TransferOp take_oldest_send(Progress& sender, Channel channel) {
    const auto unsent = std::ranges::find(sender.unsent, channel, &TransferOp::channel);
    if (unsent == sender.unsent.end()) return sender.pass_next();
    const TransferOp send = *unsent;
    sender.unsent.erase(unsent);
    return send;
  }

  void issue(Rank rank, const TransferOp& transfer) {
    std::uint32_t& last_issued = ranks_[rank].last_issued;
    if (transfer.op < last_issued)
      postponed_[rank].push_back({.op = transfer.op, .after = last_issued});
    else
      last_issued = transfer.op;
  }

  /// Returns the ranks of a wait cycle, found by starting at `rank` and repeatedly moving to the
  /// rank that is being waited for. Must be called only when no transfer can complete.
  std::vector<Rank> cycle_from(Rank rank) const {
    std::vector<Rank> path;
    while (std::ranges::find(path, rank) == path.end()) {
      path.push_back(rank);
      const std::optional<Rank> awaited = awaited_by(rank);
      STEPCAST_CHECK(awaited && !ranks_[*awaited].ahead.empty(), "a transfer has no counterpart");
      rank = *awaited;
    }
    return {std::ranges::find(path, rank), path.end()};
  }

  /// Breaks the wait cycle `cycle` by postponing one rank's send. Chooses the send with the fewest
  /// ops between it and the rank's next transfer, so that the send is delayed by as little
  /// computation as possible.
  void postpone_one_send(const std::vector<Rank>& cycle) {
    constexpr std::uint32_t kNoSend = std::numeric_limits<std::uint32_t>::max();
    const auto ops_until_next_transfer = [&](Rank rank) {
      const std::span<const TransferOp> ahead = ranks_[rank].ahead;
      const bool can_postpone = ahead.front().kind == ChannelKind::kSend && ahead.size() > 1;
      return can_postpone ? ahead[1].op - ahead[0].op : kNoSend;
    };
    const Rank sender = std::ranges::min(cycle, {}, ops_until_next_transfer);
    if (ops_until_next_transfer(sender) == kNoSend)
      throw Error(
          ErrorKind::kUnsupported,
          "live training does not support this plan: the receives and collectives of rank " +
              std::to_string(sender) + " and other ranks wait for each other in a cycle");
    ranks_[sender].unsent.push_back(ranks_[sender].pass_next());
  }

  const Job& job_;
  std::vector<std::vector<TransferOp>> transfers_;  ///< the transfers of each program of the job
  std::vector<Progress> ranks_;
  std::vector<std::vector<PostponedSend>> postponed_;  ///< the postponed sends of each rank
};

}  // namespace

std::vector<std::vector<PostponedSend>> find_postponed_sends(const Job& job) {
  return BlockingRun(job).run();
}

}  // namespace stepcast
