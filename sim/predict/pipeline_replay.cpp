#include "sim/predict/pipeline_replay.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace stepcast {
namespace {

/// A summary of a program block for the replay: its kernel time in seconds, the events that it
/// waits for, and its sends and receives.
struct BlockOutline {
  double work = 0;
  std::set<EventId> awaited;
  std::vector<std::pair<Channel, EventId>> receives;
  std::vector<Channel> sends;
};

BlockOutline outline_of(const Block& block, const CostModel& costs) {
  BlockOutline outline;
  for (const Op& op : block.ops) {
    outline.awaited.insert(op.waits_for.begin(), op.waits_for.end());
    const Phase phase = op.origin.phase;
    if (const auto* send = std::get_if<Send>(&op.what))
      outline.sends.push_back(send->channel);
    else if (const auto* receive = std::get_if<Recv>(&op.what))
      outline.receives.emplace_back(receive->channel, op.signals);
    else if (const auto* compute = std::get_if<Compute>(&op.what);
             compute &&
             (phase == Phase::kForward || phase == Phase::kBackward || phase == Phase::kRecompute))
      outline.work += costs.kernel(compute->kernel).time.value();
  }
  return outline;
}

/// One rank's progress through its program's sequence of block calls during the replay.
struct ReplayedRank {
  std::vector<BlockOutline> blocks;
  std::size_t next_call = 0;
  std::uint32_t last_node = kNone;
  /// For each channel, the index of the graph node that produced each message sent so far.
  std::map<Channel, std::vector<std::uint32_t>> sent;
  std::map<Channel, std::size_t> num_received;
  /// The posted receives that no call has waited for yet. Maps (event, microbatch) to (channel,
  /// index of the message on that channel).
  std::map<std::pair<EventId, std::uint32_t>, std::pair<Channel, std::size_t>> pending;
};

/// Returns rank 0 and the ranks that exchange messages with it, directly or through others.
std::map<Rank, ReplayedRank> pipeline_ranks(const Job& job, std::span<const CostModel> models) {
  std::map<Rank, ReplayedRank> ranks;
  for (std::vector<Rank> open = {0}; !open.empty();) {
    const Rank rank = open.back();
    open.pop_back();
    if (ranks.contains(rank)) continue;
    const Program& program = job.programs[job.ranks[rank].program];
    for (const Block& block : program.blocks) {
      const BlockOutline& outline =
          ranks[rank].blocks.emplace_back(outline_of(block, models[program.device]));
      for (const auto& [channel, event] : outline.receives)
        if (program.channels[static_cast<std::size_t>(channel)].joins_stages)
          open.push_back(job.ranks[rank].at(channel));
    }
  }
  return ranks;
}

}  // namespace

PipelineReplay::PipelineReplay(const Job& job, std::span<const CostModel> models) {
  std::map<Rank, ReplayedRank> ranks = pipeline_ranks(job, models);
  // Adds the rank's next block call to the dependency graph. Returns false if the rank has no calls
  // left, or if the call needs a message that has not been sent yet.
  const auto advance = [&](const RankPlace& place, ReplayedRank& rank) {
    const Program& program = job.programs[place.program];
    if (rank.next_call == program.calls.size()) return false;
    const Call& call = program.calls[rank.next_call];
    const BlockOutline& block = rank.blocks[call.block];
    std::vector<std::uint32_t> inputs = {rank.last_node};
    for (const auto& [event, message] : rank.pending) {
      if (event.second != call.microbatch || !block.awaited.contains(event.first)) continue;
      const auto [channel, number] = message;
      const Channel meets = program.channels[static_cast<std::size_t>(channel)].meets;
      const std::vector<std::uint32_t>& sent = ranks.at(place.at(channel)).sent[meets];
      if (number >= sent.size()) return false;
      inputs.push_back(sent[number]);
    }
    if (block.work > 0 || inputs.size() > 1) {
      std::erase_if(rank.pending, [&](const auto& entry) {
        return entry.first.second == call.microbatch && block.awaited.contains(entry.first.first);
      });
      std::erase(inputs, kNone);
      inputs_.insert(inputs_.end(), inputs.begin(), inputs.end());
      rank.last_node = static_cast<std::uint32_t>(nodes_.size());
      nodes_.push_back({block.work, call.microbatch, static_cast<std::uint32_t>(inputs_.size())});
    }
    for (const Channel channel : block.sends) rank.sent[channel].push_back(rank.last_node);
    for (const auto& [channel, event] : block.receives)
      if (program.channels[static_cast<std::size_t>(channel)].joins_stages)
        rank.pending[{event, call.microbatch}] = {channel, rank.num_received[channel]++};
    ++rank.next_call;
    return true;
  };
  for (bool advanced = true; std::exchange(advanced, false);)
    for (auto& [number, rank] : ranks)
      while (advance(job.ranks[number], rank)) advanced = true;
  for (const auto& [number, rank] : ranks)
    STEPCAST_CHECK(rank.next_call == job.programs[job.ranks[number].program].calls.size(),
                   "the stages of a pipeline wait for each other");
  ends_.resize(nodes_.size());
  even_makespan_ = makespan(std::vector(1, 1.0));
}

double PipelineReplay::step_time(std::span<const double> times) {
  return makespan(times) / even_makespan_;
}

double PipelineReplay::makespan(std::span<const double> scales) {
  double last = 0;
  for (std::size_t node = 0, input = 0; node < nodes_.size(); ++node) {
    double start = 0;
    for (; input < nodes_[node].inputs_end; ++input) start = std::max(start, ends_[inputs_[input]]);
    ends_[node] = start + nodes_[node].work * scales[nodes_[node].microbatch % scales.size()];
    last = std::max(last, ends_[node]);
  }
  return last;
}

}  // namespace stepcast
