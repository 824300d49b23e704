#include "sim/engine/overlap.h"

#include <algorithm>
#include <span>

#include "sim/program/instances.h"
#include "sim/program/short_step.h"
#include "sim/program/stream_order.h"

namespace stepcast {
namespace {

/// Issues a program op by op, and compares each kernel with the transfers before it, each transfer
/// with the kernels before it.
template <int kStreams>
class OverlapFinder {
 public:
  OverlapFinder(const Program& program, ChannelSet channels)
      : program_(program),
        step_(short_step(program)),
        instances_(program.events, step_.num_microbatches),
        reached_(instances_.size()) {
    for (const Block& block : program.blocks) ops_.push_back(ordering_ops(block, channels));
  }

  Overlap run() {
    for (const Call& call : step_.calls)
      for (OrderingOp& op : ops_[call.block]) issue(op, call.microbatch);
    Overlap overlap;
    for (BlockId id = 0; id < ops_.size(); ++id) {
      const std::vector<Op>& ops = program_.blocks[id].ops;
      std::vector<bool>& kernels = overlap.kernels.emplace_back(ops.size());
      for (const OrderingOp& entry : ops_[id]) {
        if (entry.beside == kNoChannels) continue;
        for (std::uint32_t op = entry.begin; op < entry.end; ++op) {
          if (!std::holds_alternative<Compute>(ops[op].what)) continue;
          kernels[op] = true;
          overlap.channels |= entry.beside;
        }
      }
    }
    if (overlap.channels == kNoChannels) overlap.kernels.clear();
    return overlap;
  }

 private:
  /// An op that orders streams, or a host wait. Consecutive kernels with no event between them run
  /// beside the same transfers, and count as one op.
  struct OrderingOp {
    std::uint32_t begin = 0, end = 0;  // positions in the block
    std::span<const EventId> waits_for;
    EventId signals = kNone;
    Stream stream{};
    bool is_host_wait = false;
    std::optional<Channel> channel;   // set for a transfer that slows kernels down
    ChannelSet beside = kNoChannels;  // channels that may overlap an op of the compute stream
  };
  /// The transfers of a stream and channel that were issued so far.
  struct Transfers {
    Channel channel{};
    Stream stream{};
    std::uint32_t last = 0;              // position of the latest on its stream
    std::uint32_t kernels_compared = 0;  // ops of the compute stream
  };

  static std::vector<OrderingOp> ordering_ops(const Block& block, ChannelSet channels) {
    std::vector<OrderingOp> ops;
    bool follows_kernel = false;
    for (std::uint32_t position = 0; position < block.ops.size(); ++position) {
      const Op& op = block.ops[position];
      const bool is_host_wait = std::holds_alternative<HostWait>(op.what);
      if (!orders_streams(op) && !is_host_wait) continue;
      const bool is_kernel =
          op.stream == Stream::kCompute && std::holds_alternative<Compute>(op.what);
      if (!follows_kernel || !is_kernel || !op.waits_for.empty()) {
        const auto channel = channel_of(op.what);
        ops.push_back(
            {.begin = position,
             .waits_for = op.waits_for,
             .stream = op.stream,
             .is_host_wait = is_host_wait,
             .channel = channel && contains(channels, *channel) ? channel : std::nullopt});
      }
      ops.back().end = position + 1;
      ops.back().signals = op.signals;
      follows_kernel = is_kernel && op.signals == kNone;
    }
    return ops;
  }

  void issue(OrderingOp& op, std::uint32_t microbatch) {
    if (op.is_host_wait) {
      order_.host_wait(op.stream);
      return find_running();
    }
    for (EventId event : op.waits_for)
      order_.wait(op.stream, reached_[instances_(event, microbatch)]);
    const std::uint32_t position = order_.issue(op.stream);
    if (op.stream == Stream::kCompute) {
      if (!op.waits_for.empty()) find_running();
      op.beside |= running_;
      compute_.push_back(&op);
    } else if (op.channel) {
      on_other_stream(*op.channel, op.stream, position);
    }
    if (op.signals != kNone)
      reached_[instances_(op.signals, microbatch)] = order_.drained(op.stream);
  }

  void find_running() {
    running_ = kNoChannels;
    for (const Transfers& transfers : transfers_)
      if (!order_.ordered(transfers.stream, transfers.last, Stream::kCompute))
        running_ |= set_of(transfers.channel);
  }

  /// Kernels issued before that it does not wait for run beside it, as they may beside what its
  /// stream had before: what that was compared with need not be compared again.
  void on_other_stream(Channel channel, Stream stream, std::uint32_t position) {
    Transfers& transfers = transfers_of(channel, stream);
    transfers.last = position;
    running_ |= set_of(channel);
    std::uint32_t begin = order_.drained(stream)[Stream::kCompute];
    begin = std::max(begin, transfers.kernels_compared);
    for (std::uint32_t i = begin; i < compute_.size(); ++i) compute_[i]->beside |= set_of(channel);
    transfers.kernels_compared = static_cast<std::uint32_t>(compute_.size());
  }

  Transfers& transfers_of(Channel channel, Stream stream) {
    for (Transfers& entry : transfers_)
      if (entry.channel == channel && entry.stream == stream) return entry;
    return transfers_.emplace_back(Transfers{.channel = channel, .stream = stream});
  }

  const Program& program_;
  const ShortStep step_;
  std::vector<std::vector<OrderingOp>> ops_;  // by block
  InstanceIndex instances_;
  std::vector<StreamClock<kStreams>> reached_;  // by event instance
  StreamOrder<kStreams> order_;
  std::vector<OrderingOp*> compute_;  // ops of the compute stream, by position - 1
  std::vector<Transfers> transfers_;
  ChannelSet running_ = kNoChannels;  // channels whose transfers compute has not waited for
};

}  // namespace

Overlap find_overlap(const Program& program, ChannelSet channels) {
  if (channels == kNoChannels) return {};
  return with_clock_width(
      program, [&](auto width) { return OverlapFinder<width()>(program, channels).run(); });
}

}  // namespace stepcast
