#include "sim/predict/server_pace.h"

#include <algorithm>

namespace stepcast {
namespace {

/// Returns the size of the largest push of any rank to the parameter servers on `channel`.
Bytes given(const Job& job, Channel channel) {
  Bytes most(0);
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops)
        if (const auto* collective = std::get_if<Collective>(&op.what);
            collective != nullptr && collective->channel == channel)
          most = std::max(most, collective->size);
  return most;
}

}  // namespace

std::optional<ServerPace> settle_server_pace(Job& job, const Fabric& fabric, const JobCosts& costs,
                                             const SimulateOptions& options,
                                             std::int64_t of_worker) {
  const auto first =
      std::ranges::find_if(job.groups, [](const Group& group) { return !group.servers.waits; });
  if (first == job.groups.end()) return std::nullopt;
  SimulateOptions time_only = options;
  time_only.attribute = time_only.spans = false;
  ServerQueue queue{.workers = {},
                    .shares = first->servers,
                    .size = given(job, first->channel),
                    .step = simulate(job, fabric, costs, time_only).step_time};
  for (Rank rank = 0; rank < job.ranks.size(); ++rank) {
    const auto worker = static_cast<std::size_t>(job.ranks[rank].dp_index / of_worker);
    if (queue.workers.size() <= worker) queue.workers.resize(worker + 1);
    queue.workers[worker].push_back(rank);
  }
  const ServerPace pace = find_server_pace(fabric, costs.models().front()->network(), queue);
  for (Group& group : job.groups)
    if (!group.servers.waits) group.servers.taken = pace.exchange;
  return pace;
}

}  // namespace stepcast
