// What can be said of a program before any time is known: which signal each wait refers to, and
// which transfer of its channel each collective or message is. Made once per program; all times are
// per rank class.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "sim/program/channels.h"

namespace stepcast {

/// By channel of a rank's program: a channel of the job, or its class. kNone where the rank has
/// none.
using ChannelsOfRank = std::array<std::uint32_t, kMaxChannels>;

/// Kernels, collectives and messages.
bool takes_time(const What& what);

/// Whether later ops of its stream, or of others, may have to wait for this one: it takes time, or
/// it waits or signals. A free that waits for a send holds its stream until the send has ended.
bool orders_streams(const Op& op);

/// A transfer that a channel may be asked for: equal values have equal times on equal channels.
struct TransferKey {
  bool message = false;
  CollectiveKind kind{};  ///< of a collective
  Bytes size;
  Dtype dtype{};         ///< of a collective
  bool by_node = false;  ///< Collective::by_node
  bool operator==(const TransferKey&) const = default;
};
TransferKey transfer_of(const Collective& collective);
TransferKey transfer_of(const Send& send);
TransferKey transfer_of(const Recv& recv);

/// Ops of a block by their positions.
struct BlockIndex {
  struct OpIndex {
    std::uint32_t signal = kNone;  ///< number of its signal among the block's
    std::uint32_t first_wait = 0;  ///< number of its first wait among the block's
    std::uint32_t ordinal = 0;     ///< number of its transfer among the block's of that channel
    std::optional<Channel> channel = {};  ///< of a transfer
  };
  struct Wait {
    std::uint32_t signal = kNone;  ///< the block's own that it refers to; kNone: one from before
    std::uint32_t before = 0;      ///< then its index in `awaited_before`
  };
  struct Signal {
    EventId event = 0;
    std::uint32_t signal = 0;
  };
  std::vector<OpIndex> ops;
  std::vector<Wait> waits;
  std::vector<EventId> awaited_before;
  std::vector<Signal> last_signals;  ///< of the events that some block awaits from before
  std::uint32_t num_signals = 0;
  std::uint32_t num_segments = 1;                     ///< runs of ops between host waits
  std::array<std::uint32_t, kMaxChannels> uses{};     ///< transfers by channel
  std::array<std::uint32_t, kMaxChannels> streams{};  ///< of these transfers, as bits
  std::vector<std::uint8_t> channels;                 ///< those that it uses
  std::array<std::uint8_t, kMaxChannels> place{};     ///< of a channel among these
};

/// A call, with the numbers that its first signal, wait, transfer and segment have in the step.
struct CallIndex {
  BlockId block = 0;
  std::uint32_t first_signal = 0, first_wait = 0, first_use = 0, first_segment = 0;
};

class ProgramIndex {
 public:
  /// The program must be verified.
  explicit ProgramIndex(const Program& program);
  /// Indexes `calls` of a program whose blocks are those of `alike` (alike_programs.h).
  ProgramIndex(const Program& program, std::span<const Call> calls, const ProgramIndex& alike);

  const BlockIndex& block(BlockId id) const { return (*blocks_)[id]; }
  /// Slots are signals in the order of issue, over the whole step.
  std::uint32_t num_slots() const { return num_slots_; }
  std::uint32_t num_segments() const { return num_segments_; }
  std::span<const CallIndex> calls() const { return calls_; }
  /// Returns the slot of the signal that entry `before` of BlockIndex::awaited_before refers to,
  /// or kNone if no earlier call has signaled the event.
  std::uint32_t earlier_slot(const CallIndex& call, std::uint32_t before) const {
    return awaited_[call.first_wait + before];
  }
  /// Returns the number of transfers before `call` on the channel at BlockIndex::place `place`.
  /// The k-th transfer of a rank meets the k-th of the other ranks.
  std::uint32_t earlier_uses(const CallIndex& call, std::uint8_t place) const {
    return first_uses_[call.first_use + place];
  }
  std::uint32_t uses(Channel channel) const { return uses_[static_cast<std::size_t>(channel)]; }

 private:
  void index_calls(const Program& program, std::span<const Call> calls);

  std::shared_ptr<const std::vector<BlockIndex>> blocks_;
  std::vector<CallIndex> calls_;
  std::vector<std::uint32_t> awaited_;     ///< slots, of waits for signals from before
  std::vector<std::uint32_t> first_uses_;  ///< of each call, by channel that its block uses
  std::array<std::uint32_t, kMaxChannels> uses_{};  ///< by channel
  std::uint32_t num_slots_ = 0, num_segments_ = 0;
};

}  // namespace stepcast
