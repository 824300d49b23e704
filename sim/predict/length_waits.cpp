#include "sim/predict/length_waits.h"

#include <algorithm>
#include <boost/pending/disjoint_sets.hpp>
#include <map>
#include <numeric>
#include <set>
#include <utility>
#include <vector>

#include "sim/predict/hardware.h"
#include "sim/predict/pipeline_replay.h"

namespace stepcast {
namespace {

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
