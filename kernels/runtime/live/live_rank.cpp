#include "kernels/runtime/live/live_rank.h"

#include <numeric>
#include <vector>

#include "kernels/runtime/live/host_exchange.h"

namespace stepcast {

std::unique_ptr<Exchange> LivePlatform::exchange(const Job& job, const RankContext& /*context*/,
                                                 const LiveRank& rank) const {
  return std::make_unique<HostExchange>(job.programs[rank.place.program], rank);
}

CoreShare LivePlatform::share(const RankContext& /*context*/, Communicator& world) const {
  return find_core_share(world);
}

LiveRank connect(const Job& job, RankContext& context, const LivePlatform& platform) {
  LiveRank rank;
  rank.place = job.ranks[static_cast<std::size_t>(context.rank())];
  rank.world = context.world();
  const std::vector<ChannelRow>& channels = job.programs[rank.place.program].channels;
  std::vector<int> all(job.ranks.size());
  std::iota(all.begin(), all.end(), 0);
  for (std::size_t c = 0; c < channels.size(); ++c) {
    const std::uint32_t group = rank.place.channels[c];
    if (channels[c].kind != ChannelKind::kGroup) {
      if (c < static_cast<std::size_t>(channels[c].meets))
        rank.ways[c] =
            context.communicator(all, static_cast<std::uint32_t>(job.groups.size() + 1 + c));
      continue;
    }
    if (group == kNone) continue;
    const std::vector<Rank>& members = job.groups[group].ranks;
    rank.groups[c] =
        context.communicator(std::vector<int>(members.begin(), members.end()), group + 1);
  }
  if (!platform.on_cores()) context.begin_operation("creating the CUDA context and communicators");
  rank.device = platform.device(context);
  rank.exchange = platform.exchange(job, context, rank);
  return rank;
}

}  // namespace stepcast
