#include "sim/engine/program_index.h"

#include <algorithm>

#include "sim/program/instances.h"

namespace stepcast {
namespace {

/// `signal_of`, by event, holds kNone before and after.
BlockIndex index_block(const Block& block, std::vector<std::uint32_t>& signal_of) {
  BlockIndex index;
  index.ops.reserve(block.ops.size());
  for (const Op& op : block.ops) {
    BlockIndex::OpIndex entry;
    entry.first_wait = static_cast<std::uint32_t>(index.waits.size());
    for (const EventId event : op.waits_for) {
      index.waits.push_back({.signal = signal_of[event],
                             .before = static_cast<std::uint32_t>(index.awaited_before.size())});
      if (signal_of[event] == kNone) index.awaited_before.push_back(event);
    }
    if (op.signals != kNone) signal_of[op.signals] = entry.signal = index.num_signals++;
    entry.channel = channel_of(op.what);
    if (entry.channel) {
      const auto channel = static_cast<std::size_t>(*entry.channel);
      entry.ordinal = index.uses[channel]++;
      index.streams[channel] |= 1u << static_cast<unsigned>(op.stream);
    }
    index.ops.push_back(entry);
    if (std::holds_alternative<HostWait>(op.what)) ++index.num_segments;
  }
  for (const Op& op : block.ops)
    if (op.signals != kNone) signal_of[op.signals] = kNone;
  for (std::uint8_t channel = 0; channel < kMaxChannels; ++channel) {
    if (index.uses[channel] == 0) continue;
    index.place[channel] = static_cast<std::uint8_t>(index.channels.size());
    index.channels.push_back(channel);
  }
  return index;
}

/// Others of a block's signals are for its own ops.
void index_last_signals(const Program& program, std::vector<BlockIndex>& blocks) {
  std::vector<bool> is_awaited(program.events.size());
  for (const BlockIndex& block : blocks)
    for (const EventId event : block.awaited_before) is_awaited[event] = true;
  for (BlockId id = 0; id < blocks.size(); ++id) {
    std::vector<BlockIndex::Signal>& last = blocks[id].last_signals;
    std::uint32_t signal = 0;
    for (const Op& op : program.blocks[id].ops) {
      if (op.signals == kNone) continue;
      const std::uint32_t number = signal++;
      if (!is_awaited[op.signals]) continue;
      const auto known = std::ranges::find(last, op.signals, &BlockIndex::Signal::event);
      if (known != last.end())
        known->signal = number;
      else
        last.push_back({.event = op.signals, .signal = number});
    }
  }
}

std::vector<BlockIndex> index_blocks(const Program& program) {
  std::vector<std::uint32_t> signal_of(program.events.size(), kNone);
  std::vector<BlockIndex> blocks;
  blocks.reserve(program.blocks.size());
  for (const Block& block : program.blocks) blocks.push_back(index_block(block, signal_of));
  index_last_signals(program, blocks);
  return blocks;
}

}  // namespace

bool takes_time(const What& what) {
  return std::holds_alternative<Compute>(what) || std::holds_alternative<HostCopy>(what) ||
         channel_of(what).has_value();
}

bool orders_streams(const Op& op) {
  return takes_time(op.what) || !op.waits_for.empty() || op.signals != kNone;
}

TransferKey transfer_of(const Collective& collective) {
  return {.message = false,
          .kind = collective.kind,
          .size = collective.size,
          .dtype = collective.dtype,
          .by_node = collective.by_node};
}
TransferKey transfer_of(const Send& send) {
  return {.message = true, .kind = {}, .size = send.size, .dtype = {}};
}
TransferKey transfer_of(const Recv& recv) {
  return {.message = true, .kind = {}, .size = recv.size, .dtype = {}};
}

ProgramIndex::ProgramIndex(const Program& program)
    : blocks_(std::make_shared<const std::vector<BlockIndex>>(index_blocks(program))) {
  index_calls(program, program.calls);
}

ProgramIndex::ProgramIndex(const Program& program, std::span<const Call> calls,
                           const ProgramIndex& alike)
    : blocks_(alike.blocks_) {
  index_calls(program, calls);
}

[[gnu::flatten]] void ProgramIndex::index_calls(const Program& program,
                                                std::span<const Call> calls) {
  const BlockIndex* const blocks = blocks_->data();
  std::vector<std::uint32_t> times(blocks_->size());
  for (const Call call : calls) ++times[call.block];
  std::size_t num_waits = 0, num_uses = 0;
  for (BlockId block = 0; block < times.size(); ++block) {
    num_waits += times[block] * blocks[block].awaited_before.size();
    num_uses += times[block] * blocks[block].channels.size();
  }
  calls_.resize(calls.size());
  awaited_.resize(num_waits);
  first_uses_.resize(num_uses);
  const InstanceIndex instances(program.events, program.num_microbatches);
  std::vector<std::uint32_t> latest(instances.size(), kNone);
  CallIndex next;
  for (CallIndex* entry = calls_.data(); const Call call : calls) {
    const BlockIndex& index = blocks[call.block];
    next.block = call.block;
    *entry++ = next;
    for (const EventId event : index.awaited_before)
      awaited_[next.first_wait++] = latest[instances(event, call.microbatch)];
    for (const BlockIndex::Signal& last : index.last_signals)
      latest[instances(last.event, call.microbatch)] = next.first_signal + last.signal;
    next.first_signal += index.num_signals;
    next.first_segment += index.num_segments;
    for (const std::uint8_t channel : index.channels) {
      first_uses_[next.first_use++] = uses_[channel];
      uses_[channel] += index.uses[channel];
    }
  }
  num_slots_ = next.first_signal;
  num_segments_ = next.first_segment;
}

}  // namespace stepcast
