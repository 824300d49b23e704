#include "sim/network/server_loads.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/network/collective_flows.h"

namespace stepcast {
namespace {

/// The maximum number of worker nodes that also act as parameter servers. It bounds the simulator's
/// work, because a route is computed for every pair of these nodes.
constexpr std::int64_t kMaxServingNodes = 512;

/// The optimal split of the buffer among k dedicated parameter servers and n worker nodes that also
/// act as servers. Each dedicated server handles the fraction y (`machine`), and each worker node
/// the fraction x (`node`), with n x + k y = 1. A worker node then sends 1 + (n - 2) x times the
/// buffer size, and a dedicated server n y times. The optimum makes these two amounts equal [Jiang
/// et al. 2020, theorem 1]. From k = n on, the dedicated servers take everything.
struct BestShares {
  double machine = 0, node = 1;
  BestShares(double n, double k) {
    if (n < 2) return;
    const double all = n * n + k * n - 2 * k;
    machine = k > n ? 1 / k : 2 * (n - 1) / all;
    node = std::max(0.0, n - k) / all;
  }
};

}  // namespace

void for_each_server_message(const Fabric& fabric, const GroupGeometry& group,
                             const ServerShares& shares,
                             const std::function<void(const ServerMessage&)>& visit) {
  const auto& nodes = group.nodes();
  std::vector<double> apart = shares.apart;
  double on_node = 0;
  if (shares.on_nodes) {
    const BestShares best(static_cast<double>(nodes.size()), static_cast<double>(apart.size()));
    std::ranges::fill(apart, best.machine);
    on_node = best.node;
  }
  if (shares.on_nodes && group.num_nodes() > kMaxServingNodes)
    throw Error(ErrorKind::kUnsupported, "parameter servers on " + std::to_string(nodes.size()) +
                                             " worker nodes are not supported: the limit is " +
                                             std::to_string(kMaxServingNodes) +
                                             "; use dedicated machines (plan.servers.count)");
  const auto first_server = static_cast<std::uint32_t>(fabric.num_gpus() - std::ssize(apart));
  for (std::size_t n = 0; n < nodes.size(); ++n) {
    const std::vector<std::uint32_t>& members = nodes[n];
    const auto gpus = static_cast<double>(members.size());
    for (std::size_t i = 0; i < members.size(); ++i) {
      for (std::size_t s = 0; s < apart.size(); ++s) {
        const std::uint32_t server = first_server + static_cast<std::uint32_t>(s);
        visit({members[i], server, apart[s] / gpus, true});
        visit({server, members[i], apart[s] / gpus});
      }
      // If the worker nodes also act as parameter servers, each node sends two shards to every
      // other node: the gradients that it pushes as a worker, and the result that it returns as a
      // server.
      for (std::size_t other = 0; other < nodes.size() && on_node > 0; ++other)
        if (other != n)
          visit({members[i], nodes[other][i % nodes[other].size()], 2 * on_node / gpus, true});
      // Within a node, a ring reduce-scatter precedes the push, and an all-gather follows the pull.
      if (members.size() > 1)
        visit({members[i], members[(i + 1) % members.size()], 2 * (gpus - 1) / gpus});
    }
  }
}

ServerLoads find_server_loads(const Fabric& fabric, const GroupGeometry& group,
                              const ServerShares& shares) {
  ServerLoads result;
  result.waits = shares.waits;
  result.taken = shares.taken;
  if (!shares.waits) return result;
  PartLoads loads(fabric);
  Seconds there{};
  for_each_server_message(fabric, group, shares, [&](const ServerMessage& message) {
    const Seconds latency = loads.add(message.from, message.to, message.share);
    if (message.is_push) there = std::max(there, latency);
  });
  result.intra = loads.busiest(false);
  result.inter = loads.busiest(true);
  PartLoads::Unit unit = loads.in_units();
  result.links = std::move(unit.links);
  result.unit = unit.unit;
  result.latency = there * 2;
  return result;
}

FlowPlan plan_by_servers(const ServerLoads& loads, const NetworkProfile& profile, Bytes size,
                         double slowdown) {
  FlowPlan plan;
  plan.algorithm = Algorithm::kPairwise;
  plan.protocol = Protocol::kSimple;
  // Cap the confidence grade, because no network profile was measured with parameter servers.
  plan.grade = worst(profile.grade, Grade::kTransferred);
  if (!loads.waits) {
    plan.latency = plan.uncontended = loads.taken;
    return plan;
  }
  const auto bytes = static_cast<double>(size.value());
  plan.latency = (profile.p2p_latency_inter + profile.nic_latency) * 2 + loads.latency;
  const Seconds transfer(bytes * std::max(loads.intra / profile.intra_efficiency,
                                          slowdown * loads.inter / profile.inter_efficiency));
  plan.uncontended = plan.latency + transfer;
  if (transfer <= Seconds(0)) return plan;
  plan.links = loads.links;
  plan.bytes = bytes * loads.unit;
  plan.rate_bound = plan.bytes / transfer.value();
  return plan;
}

}  // namespace stepcast
