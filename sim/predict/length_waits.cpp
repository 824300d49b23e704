#include "sim/predict/length_waits.h"

#include <algorithm>
#include <boost/pending/disjoint_sets.hpp>
#include <cstdint>
#include <map>
#include <numeric>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/predict/hardware.h"
#include "sim/program/job.h"

namespace stepcast {
namespace {

/// A fast, simplified pipeline simulation in which each microbatch can have a different duration.
/// It models only the order of the passes on each stage and the dependencies between stages.
/// Replaying a step takes microseconds, so thousands of random steps can be averaged.
class PipelineReplay {
 public:
  /// Builds the dependency graph of the pipeline that contains rank 0. `models` is indexed by
  /// Program::device.
  PipelineReplay(const Job& job, std::span<const CostModel> models);

  /// Returns the time of a step whose microbatches differ in length. `times[i]` is the time that
  /// the step would take if all microbatches had the length of microbatch i.
  double step_time(std::span<const double> times);

 private:
  /// A node of the dependency graph: one program call, typically a forward or backward pass.
  struct Node {
    double work = 0;  ///< kernel time in seconds
    std::uint32_t microbatch = 0;
    /// The end of this node's dependencies in `inputs_`. They start at the previous node's
    /// `inputs_end`.
    std::uint32_t inputs_end = 0;
  };

  double makespan(std::span<const double> scales);

  std::vector<Node> nodes_;            // in topological order
  std::vector<std::uint32_t> inputs_;  // each node's dependencies, as indices into `nodes_`
  std::vector<double> ends_;           // the finish time of each node
  double even_makespan_ = 0;
};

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

/// The sample size for estimating the waits caused by unequal microbatch lengths. Random training
/// steps are drawn until they contain this many microbatches in total.
constexpr std::size_t kDealtMicrobatches = 1 << 16;

/// Returns the channels on which `program` runs a collective in every microbatch.
std::set<Channel> channels_of_every_microbatch(const Program& program, std::size_t microbatches) {
  using Use = std::pair<Channel, CollectiveKind>;
  std::vector<std::set<Use>> of_block(program.blocks.size());
  for (std::size_t block = 0; block < of_block.size(); ++block)
    for (const Op& op : program.blocks[block].ops)
      if (const auto* collective = std::get_if<Collective>(&op.what);
          collective && !program.blocks[block].name.starts_with("update"))
        of_block[block].emplace(collective->channel, collective->kind);
  std::map<Use, std::set<std::uint32_t>> microbatches_of_use;
  for (const Call& call : program.calls)
    for (const Use& use : of_block[call.block]) microbatches_of_use[use].insert(call.microbatch);
  std::set<Channel> channels;
  for (const auto& [use, seen] : microbatches_of_use)
    if (seen.size() >= microbatches) channels.insert(use.first);
  return channels;
}

/// Returns the number of replicas that synchronize with replica 0 in every microbatch, including
/// replica 0 itself.
std::size_t replicas_in_lockstep(const Job& job, std::size_t replicas, std::size_t microbatches) {
  std::vector<std::set<Channel>> channels;
  for (const Program& program : job.programs)
    channels.push_back(channels_of_every_microbatch(program, microbatches));
  std::set<std::uint32_t> groups;
  for (const RankPlace& place : job.ranks)
    for (const Channel channel : channels[place.program])
      if (place.at(channel) != kNone) groups.insert(place.at(channel));
  // Replicas that share a collective in every microbatch end up in the same set.
  boost::disjoint_sets_with_storage<> sets(replicas);
  for (const std::uint32_t group : groups) {
    const std::vector<Rank>& ranks = job.groups[group].ranks;
    for (const Rank rank : ranks)
      sets.union_set<std::size_t>(job.ranks[ranks.front()].dp_index, job.ranks[rank].dp_index);
  }
  std::size_t count = 0;
  for (std::size_t replica = 0; replica < replicas; ++replica)
    count += sets.find_set(replica) == sets.find_set(std::size_t{0}) ? 1 : 0;
  return count;
}

double mean_time(const std::vector<double>& times) {
  return std::accumulate(times.begin(), times.end(), 0.0) / static_cast<double>(times.size());
}

}  // namespace

LengthWaits length_waits(const Scenario& scenario, const Job& job, const MicrobatchMix& mix,
                         std::span<const Seconds> step_times) {
  const Plan& plan = scenario.plan;
  const Training& training = scenario.training;
  if (plan.dp * plan.pp == 1 || mix.shapes.size() == 1) return {};
  std::vector<double> drawn;
  for (const auto& [below, upper] : mix.drawn)
    drawn.push_back(step_times[below].value() * (1 - upper) +
                    (upper != 0 ? step_times[below + 1].value() * upper : 0));
  const auto replicas = static_cast<std::size_t>(plan.dp);
  const auto count =
      static_cast<std::size_t>(training.global_batch_size / plan.micro_batch_size) / replicas;
  std::optional<PipelineReplay> pipeline;
  if (plan.pp > 1) pipeline.emplace(job, cost_models(scenario));
  const auto step_time = [&](const std::vector<double>& times) {
    return pipeline ? pipeline->step_time(times) : mean_time(times);
  };
  const std::size_t in_lockstep = replicas_in_lockstep(job, replicas, count);
  const std::size_t steps = (kDealtMicrobatches + replicas * count - 1) / (replicas * count);
  RandomDraws random(static_cast<std::uint64_t>(training.lengths->seed));
  // Sums of the step time without any waits (`computing`), with pipeline waits (`alone`), and also
  // with waits for other replicas (`together`). All three use the same random samples, so most of
  // the sampling noise cancels in their differences.
  double computing = 0, alone = 0, together = 0;
  std::vector<double> own(count), longest(count);
  for (std::size_t step = 0; step < steps; ++step) {
    double slowest = 0;
    for (std::size_t replica = 0; replica < replicas; ++replica) {
      for (std::size_t i = 0; i < count; ++i) {
        own[i] = drawn[random.next() % drawn.size()];
        longest[i] = replica % in_lockstep == 0 ? own[i] : std::max(longest[i], own[i]);
      }
      const double own_mean = mean_time(own);
      computing += own_mean / static_cast<double>(replicas);
      alone += (pipeline ? step_time(own) : own_mean) / static_cast<double>(replicas);
      if ((replica + 1) % in_lockstep == 0 || replica + 1 == replicas)
        slowest = std::max(slowest, step_time(longest));
    }
    together += slowest;
  }
  const auto mean = [&](double sum) {
    return Seconds(std::max(sum, 0.0) / static_cast<double>(steps));
  };
  return {.bubble = mean(alone - computing), .replicas = mean(together - alone)};
}

void require_equal_microbatches(const Scenario& scenario, const std::string& use) {
  if (!microbatches_differ(scenario.training)) return;
  throw Error(ErrorKind::kUnsupported,
              {{.file = scenario.file,
                .path = "training.lengths",
                .message = ": microbatches of unequal work are not supported with " + use +
                           "; remove lengths and set seq_len to a typical length, or use batching "
                           "\"padded_to_max\" or \"concatenated\""}});
}

}  // namespace stepcast
