#include "sim/program/in_order_run.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>
#include <vector>

#include "sim/program/channels.h"

namespace stepcast {
namespace {

class InOrderRank {
 public:
  InOrderRank(const Job& job, Rank rank)
      : rank_(rank), place_(job.ranks[rank]), program_(job.programs[place_.program]) {}

  /// Finds this rank's communication partners in `pipeline`. It stores pointers into the elements
  /// of `pipeline`, so they must not be moved afterwards.
  void connect(std::span<const InOrderRank> pipeline) {
    for (std::size_t c = 0; c < program_.channels.size(); ++c) {
      const ChannelRow& row = program_.channels[c];
      const std::uint32_t id = place_.channels[c];
      if (id == kNone) continue;
      for (const InOrderRank& other : pipeline) {
        if (row.kind != ChannelKind::kGroup && other.rank_ == id)
          partners_[c].push_back(&other.issued_[static_cast<std::size_t>(row.meets)]);
        if (row.kind == ChannelKind::kGroup && &other != this && other.place_.channels[c] == id)
          partners_[c].push_back(&other.issued_[c]);
      }
    }
    list_steps();
  }

  /// Issues ops until one has to wait for a transfer. Returns whether it issued any transfer.
  [[gnu::noinline]] bool advance() {
    bool has_issued = false;
    const std::vector<Step>* const of_block = steps_.data();
    const auto end = program_.calls.end();
    for (auto call = call_; call != end; ++call) {
      const std::vector<Step>& steps = of_block[call->block];
      for (auto step = steps.begin() + std::exchange(step_, 0); step != steps.end(); ++step) {
        if (!are_finished(step->awaited)) {
          call_ = call;
          step_ = step - steps.begin();
          return has_issued;
        }
        if (step->issued == 0) continue;
        ++issued_[std::countr_zero(step->issued)];
        unfinished_ |= step->issued;
        has_issued = true;
      }
    }
    call_ = end;
    return has_issued;
  }

  bool has_ended() { return call_ == program_.calls.end() && are_finished(unfinished_); }

 private:
  using ChannelBits = std::uint32_t;
  /// The communication in a sequence of ops, with everything else omitted: wait for all transfers
  /// on the channels in `awaited`, and then issue one transfer on the channel in `issued`, if any.
  struct Step {
    ChannelBits awaited = 0, issued = 0;
  };

  /// Returns a mask with the bit of the op's channel set, or 0 if the op does not communicate with
  /// a rank of this pipeline.
  ChannelBits channel_bit(const Op& op) const {
    const auto channel = channel_of(op.what);
    const bool meets = channel && !partners_[static_cast<std::size_t>(*channel)].empty();
    return meets ? 1u << static_cast<unsigned>(*channel) : 0;
  }

  void list_steps() {
    std::array<ChannelBits, kMaxStreams> on_stream{};
    std::vector<ChannelBits> signalling(program_.events.size());
    for (const Block& block : program_.blocks)
      for (const Op& op : block.ops)
        if (const ChannelBits channel = channel_bit(op)) {
          on_stream[static_cast<std::size_t>(op.stream)] |= channel;
          if (op.signals != kNone) signalling[op.signals] |= channel;
        }
    for (const Block& block : program_.blocks) {
      std::vector<Step>& steps = steps_.emplace_back();
      Step step;
      for (const Op& op : block.ops) {
        for (const EventId event : op.waits_for) step.awaited |= signalling[event];
        step.issued = channel_bit(op);
        // Transfers, event signals and host waits must wait for the earlier transfers on their
        // stream. Other ops need not, because they affect only their own stream. The op's own
        // channel is excluded, because transfers on one channel finish in order anyway.
        if (step.issued != 0 || op.signals != kNone || std::holds_alternative<HostWait>(op.what))
          step.awaited |= on_stream[static_cast<std::size_t>(op.stream)] & ~step.issued;
        if (step.issued != 0) steps.push_back(std::exchange(step, {}));
      }
      if (step.awaited != 0) steps.push_back(step);
    }
  }

  bool are_finished(ChannelBits channels) {
    while ((channels & unfinished_) != 0) {
      const int channel = std::countr_zero(channels & unfinished_);
      for (const std::uint32_t* issued : partners_[channel])
        if (*issued < issued_[channel]) return false;
      unfinished_ &= ~(1u << channel);
    }
    return true;
  }

  Rank rank_;
  const RankPlace& place_;
  const Program& program_;
  // The number of transfers issued so far on each channel.
  std::array<std::uint32_t, kMaxChannels> issued_{};
  // For each channel, pointers to the transfer counters (`issued_`) of the other ranks on that
  // channel.
  std::array<std::vector<const std::uint32_t*>, kMaxChannels> partners_;
  ChannelBits unfinished_ = 0;
  std::vector<std::vector<Step>> steps_;  // the steps of each block
  std::vector<Call>::const_iterator call_ = program_.calls.begin();
  std::ptrdiff_t step_ = 0;
};

}  // namespace

bool ends_in_issue_order(const Job& job, std::span<const Rank> pipeline) {
  std::vector<InOrderRank> ranks;
  ranks.reserve(pipeline.size());
  for (const Rank rank : pipeline) ranks.emplace_back(job, rank);
  for (InOrderRank& rank : ranks) rank.connect(ranks);
  for (bool moved = true; std::exchange(moved, false);)
    for (InOrderRank& rank : ranks) moved |= rank.advance();
  return std::ranges::all_of(ranks, &InOrderRank::has_ended);
}

}  // namespace stepcast
