// GroupGeometry: where a group's rings run and what they load.
#include "sim/network/group_geometry.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <limits>
#include <numeric>
#include <utility>

#include "sim/base/error.h"
#include "sim/collective/tree_shape.h"
#include "sim/network/grid_rings.h"
#include "sim/network/mesh_rings.h"
#include "sim/network/nccl_channels.h"
#include "sim/network/nccl_conditions.h"
#include "sim/network/switch_loads.h"

namespace stepcast {
namespace {

constexpr double kUnlimited = std::numeric_limits<double>::infinity();
constexpr std::size_t kMostPlacedChannels = 256;
/// In a larger full mesh, the search for rings is slow and may miss some.
constexpr int kMostSearchedGpusOfFullMesh = 4;
/// A larger mesh that is not full has one ring in the order of its GPUs, in both directions.
constexpr int kMostSearchedGpus = 8;

/// Parallel links between every two members; the smallest capacity is one link. Empty when there
/// are no direct links at all, so when it is no mesh.
std::vector<std::vector<int>> direct_links(const Fabric& fabric,
                                           const std::vector<std::uint32_t>& members) {
  const std::size_t n = members.size();
  std::vector<std::vector<double>> capacity(n, std::vector<double>(n, 0));
  double unit = kUnlimited;
  std::vector<LinkId> path;
  for (std::size_t a = 0; a < n; ++a) {
    for (std::size_t b = 0; b < n; ++b) {
      if (a == b) continue;
      path.clear();
      fabric.route(members[a], members[b], path);
      if (path.size() != 1 || fabric.links()[path[0]].kind != LinkKind::kMesh) continue;
      capacity[a][b] = fabric.links()[path[0]].capacity.value();
      unit = std::min(unit, capacity[a][b]);
    }
  }
  if (unit == kUnlimited) return {};
  std::vector<std::vector<int>> counts(n, std::vector<int>(n, 0));
  for (std::size_t a = 0; a < n; ++a)
    for (std::size_t b = 0; b < n; ++b)
      counts[a][b] = static_cast<int>(std::floor(capacity[a][b] / unit + 0.5));
  return counts;
}

/// Disjoint rings over bundles of links. Where they leave links unused, every bundle counts as two:
/// the links between four GPUs, each joined to each, make three rings both ways that use every link
/// twice, but not one and a half that use it once.
std::vector<std::vector<int>> most_rings(const std::vector<std::vector<int>>& links) {
  const int gpus = static_cast<int>(links.size());
  const bool is_full = std::ranges::all_of(
      links, [&](const std::vector<int>& row) { return std::ranges::count(row, 1) == gpus - 1; });
  if (is_full && gpus > kMostSearchedGpusOfFullMesh) return full_mesh_rings(gpus);
  if (gpus > kMostSearchedGpus) {
    std::vector<int> ring(links.size());
    std::iota(ring.begin(), ring.end(), 0);
    return {ring, {ring.rbegin(), ring.rend()}};
  }
  std::vector<std::vector<int>> whole = disjoint_rings(links);
  int degree = std::numeric_limits<int>::max();
  for (const auto& row : links)
    degree = std::min(degree, std::accumulate(row.begin(), row.end(), 0));
  if (std::ssize(whole) >= degree) return whole;
  std::vector<std::vector<int>> halves = links;
  for (auto& row : halves)
    for (int& count : row) count *= 2;
  std::vector<std::vector<int>> finer = disjoint_rings(halves);
  return finer.size() > 2 * whole.size() ? finer : whole;
}

/// Snakes through a grid whose first GPU is `first`.
std::vector<std::vector<std::uint32_t>> walks_in_grid(const Grid& grid, std::uint32_t first,
                                                      std::vector<std::uint32_t> members) {
  for (std::uint32_t& gpu : members) gpu -= first;
  std::vector<std::vector<std::uint32_t>> walks = grid_walks(grid, members);
  for (auto& walk : walks)
    for (std::uint32_t& gpu : walk) gpu += first;
  return walks;
}

/// Latencies of the hops of a ring.
class RingLatency {
 public:
  void add(Seconds hop) {
    sum_ += hop;
    least_ = std::min(least_, hop);
  }
  void add(const RingLatency& part) {
    sum_ += part.sum_;
    least_ = std::min(least_, part.least_);
  }
  Seconds without_fastest_hop() const { return sum_.value() > 0 ? sum_ - least_ : Seconds{}; }

 private:
  Seconds sum_{};
  Seconds least_{kUnlimited};
};

/// From the last of a node's members down to the first, over those in between.
Seconds chain_latency(const Fabric& fabric, const std::vector<std::uint32_t>& members) {
  std::vector<LinkId> path;
  for (std::size_t i = 1; i < members.size(); ++i) fabric.route(members[i], members[i - 1], path);
  return fabric.latency_of(path);
}

/// Appends the route from `from` through the NIC of `out`, a GPU of its node, to `in` in another
/// node. Over PCIe, a GPU reaches any NIC directly, so the data do not cross the slot of `out`.
void route_through_nic(const Fabric& fabric, std::uint32_t from, std::uint32_t out,
                       std::uint32_t in, std::vector<LinkId>& path) {
  fabric.route(from, out, path);
  const auto at_out = std::ssize(path);
  const bool is_direct = from != out &&
                         fabric.node(fabric.node_of(out)).intra == IntraNode::kPcie &&
                         fabric.links()[path.back()].kind == LinkKind::kGpuDown;
  fabric.route(out, in, path);
  if (is_direct) path.erase(path.begin() + at_out - 1, path.begin() + at_out + 1);
}

/// Counts a ring that enters a PCIe node at `head`, follows `walk`, and goes on to `next` in
/// another node. Returns the latency of its links.
Seconds count_pcie_ring(const Fabric& fabric, std::vector<std::uint32_t> walk, std::uint32_t head,
                        std::uint32_t next, LinkCounter& counter) {
  std::rotate(walk.begin(), std::ranges::find(walk, head), walk.end());
  std::vector<LinkId> path;
  for (std::size_t i = 1; i < walk.size(); ++i) fabric.route(walk[i - 1], walk[i], path);
  route_through_nic(fabric, walk.back(), head, next, path);
  counter.add_path(path, 1);
  return fabric.latency_of(path);
}

}  // namespace

GroupGeometry::GroupGeometry(const Fabric& fabric, std::span<const std::uint32_t> gpus,
                             bool all_to_all, std::span<const ScheduledWay> ways) {
  STEPCAST_CHECK(!gpus.empty(), "a group without ranks");
  num_ranks_ = static_cast<int>(gpus.size());
  place(fabric, gpus);
  num_nodes_ = static_cast<int>(nodes_.size());
  is_in_racks_ = spans_hosts(fabric.node(fabric.node_of(gpus.front())));
  find_walks(fabric);
  load_rings(fabric);
  load_trees(fabric);
  if (all_to_all && gpus.size() > 1)
    exchange_ = find_exchange_loads(fabric, nodes_, nodes_.size() == 1 && !has_switch_);
  apply_nccl_conditions(fabric);  // For an exchange, a PCIe switch is as good as an NVSwitch.
  if (fabric.has_latency()) find_tree_latency(fabric);
  for (const ScheduledWay& way : ways)
    schedules_.push_back(way.algorithm == Algorithm::kSharp
                             ? find_switch_loads(fabric, *this, way)
                             : find_schedule_loads(fabric, *this, way));
  if (const Fabric* fewer = fabric.fewer_detours())
    take_better(GroupGeometry(*fewer, gpus, all_to_all, ways));
}

std::optional<GroupGeometry> GroupGeometry::moved_to(const Fabric& fabric,
                                                     std::span<const std::uint32_t> gpus) const {
  if (nodes_.size() > 1 || !schedules_.empty() || shift_ || servers_) return std::nullopt;
  const std::uint32_t first = nodes_.front().front();
  const std::int64_t from = fabric.node_of(first), to = fabric.node_of(gpus.front());
  const auto distance =
      static_cast<std::uint32_t>(fabric.first_gpu_of(to) - fabric.first_gpu_of(from));
  const auto moved_gpu = [distance](std::uint32_t gpu) { return gpu + distance; };
  if (&fabric.node(from) != &fabric.node(to) ||
      !std::ranges::equal(nodes_.front(), gpus, {}, moved_gpu))
    return std::nullopt;
  GroupGeometry moved = *this;
  for (auto* const lists : {&moved.nodes_, &moved.rails_, &moved.walks_.front()})
    for (std::vector<std::uint32_t>& list : *lists)
      std::ranges::transform(list, list.begin(), moved_gpu);
  const LinkId offset = fabric.first_link_at(gpus.front()) - fabric.first_link_at(first);
  for (LinkWeights* const loads :
       {&moved.ring_links_, &moved.tree_links_, &moved.nvls_links_, &moved.exchange_.links})
    for (LinkWeight& load : *loads) load.link += offset;
  return moved;
}

void GroupGeometry::represent(const Fabric& fabric, std::uint32_t nodes) {
  num_nodes_ = static_cast<int>(nodes);
  num_ranks_ = num_nodes_ * ranks_per_node_;
  load_trees(fabric);
}

/// Adaptive switches lead packets around busy links: an exchange loads all bundles evenly and goes
/// straight, rings between two groups spread. `other` is the group with fewer detours.
void GroupGeometry::take_better(GroupGeometry other) {
  const auto rate = [](const ExchangeLoads& loads) {
    return std::min(loads.intra_bandwidth, loads.inter_bandwidth);
  };
  ExchangeLoads exchange = std::move(exchange_);
  if (rate(other.exchange_) >= rate(exchange)) exchange = std::move(other.exchange_);
  if (other.inter_bandwidth_ >= inter_bandwidth_) *this = std::move(other);
  exchange_ = std::move(exchange);
}

const LinkWeights& GroupGeometry::links_of(Algorithm algorithm) const {
  switch (algorithm) {
    case Algorithm::kRing:
    case Algorithm::kPat:
      return ring_links_;
    case Algorithm::kTree:
      return tree_links_;
    case Algorithm::kNvls:
    case Algorithm::kNvlsTree:
      return nvls_links_;
    default:
      break;
  }
  return exchange_.links;
}

const LinkWeights& GroupGeometry::links_of(CollectiveKind kind, Algorithm algorithm) const {
  if (kind == CollectiveKind::kSendRecv) return shift_->links;
  if (servers_ && kind == CollectiveKind::kAllReduce) return servers_->links;
  const ScheduleLoads* const loads = schedule(kind, algorithm);
  return loads != nullptr ? loads->links : links_of(algorithm);
}

void GroupGeometry::find_shift(const Fabric& fabric, std::span<const std::uint32_t> gpus) {
  for (std::size_t i = 0; i < gpus.size() && gpus.size() > 1; ++i) {
    PairGeometry pair(fabric, gpus[i], gpus[(i + 1) % gpus.size()]);
    if (!shift_) {
      shift_.emplace(ShiftLoads{.slowest = pair, .links = pair.links()});
      continue;
    }
    shift_->links.insert(shift_->links.end(), pair.links().begin(), pair.links().end());
    PairGeometry& slowest = shift_->slowest;
    // The narrowest route need not be the longest one, and the ring waits for both.
    const Seconds latency = std::max(slowest.latency(), pair.latency());
    if (std::pair(pair.same_node(), pair.bandwidth()) <
        std::pair(slowest.same_node(), slowest.bandwidth()))
      slowest = std::move(pair);
    slowest.set_latency(latency);
  }
  if (!shift_) return;
  shift_->links = merged(shift_->links, {});
  shift_->intra_rate = least_share(fabric, shift_->links, false);
  shift_->inter_rate = least_share(fabric, shift_->links, true);
}

std::vector<std::uint32_t> GroupGeometry::members() const {
  std::vector<std::uint32_t> result;
  for (const auto& node : nodes_) result.insert(result.end(), node.begin(), node.end());
  return result;
}

std::vector<std::uint32_t> GroupGeometry::ranks_of_nodes() const {
  std::vector<std::uint32_t> counts;
  for (const auto& node : nodes_) counts.push_back(static_cast<std::uint32_t>(node.size()));
  return counts;
}

const ScheduleLoads* GroupGeometry::schedule(CollectiveKind kind, Algorithm algorithm) const {
  for (const ScheduleLoads& loads : schedules_)
    if (loads.way == ScheduledWay{kind, algorithm}) return &loads;
  return nullptr;
}

/// Sorts the GPUs by node (nodes in order of first appearance) and finds the NICs they use.
void GroupGeometry::place(const Fabric& fabric, std::span<const std::uint32_t> gpus) {
  std::vector<std::pair<std::int64_t, std::size_t>> seen;  // node, its place in nodes_; by node
  seen.reserve(gpus.size());
  nodes_.reserve(std::min<std::size_t>(gpus.size(), 16));
  for (std::uint32_t gpu : gpus) {
    STEPCAST_CHECK(gpu < fabric.num_gpus(), "a group names a GPU that the fabric does not have");
    const std::int64_t node = fabric.node_of(gpu);
    auto at = std::lower_bound(seen.begin(), seen.end(), std::pair{node, std::size_t{0}});
    if (at == seen.end() || at->first != node) {
      at = seen.insert(at, {node, nodes_.size()});
      nodes_.emplace_back().reserve(std::min<std::size_t>(gpus.size(), 8));
    }
    nodes_[at->second].push_back(gpu);
  }
  // Data centre by data centre, so that a ring crosses the WAN no more often than it must.
  const auto data_center = [&](const std::vector<std::uint32_t>& members) {
    return fabric.data_center_of(fabric.node_of(members.front()));
  };
  if (!std::ranges::is_sorted(nodes_, {}, data_center))
    std::ranges::stable_sort(nodes_, {}, data_center);
  rails_.reserve(nodes_.size());
  walks_.reserve(nodes_.size());
  for (std::vector<std::uint32_t>& members : nodes_) {
    std::sort(members.begin(), members.end());
    STEPCAST_CHECK(std::adjacent_find(members.begin(), members.end()) == members.end(),
                   "a group names a GPU twice");
    ranks_per_node_ = std::max(ranks_per_node_, static_cast<int>(members.size()));
    std::vector<std::uint32_t>& rails = rails_.emplace_back();
    rails.reserve(members.size());
    const bool some_dead = fabric.node(fabric.node_of(members.front())).dead_nics > 0;
    for (std::uint32_t gpu : members) {
      // Such a GPU sends through the NICs of its group, if there is one, and not another group's.
      if (some_dead && has_dead_nic(fabric, gpu) && !has_dead_nic(fabric, members.front()))
        continue;
      const auto same = [&](std::uint32_t rail) {
        return fabric.nic_of(rail) == fabric.nic_of(gpu);
      };
      // NICs ascend with the GPUs, but for those of dead ones.
      const bool known =
          some_dead ? std::ranges::any_of(rails, same) : !rails.empty() && same(rails.back());
      if (!known) rails.push_back(gpu);
    }
  }
}

/// Closed walks over every node's members: through a switch one is enough; a mesh has several.
void GroupGeometry::find_walks(const Fabric& fabric) {
  for (const std::vector<std::uint32_t>& members : nodes_) {
    auto& walks = walks_.emplace_back();
    const std::int64_t node = fabric.node_of(members.front());
    if (const auto grid = fabric.grid_of(node)) {
      const auto first = static_cast<std::uint32_t>(fabric.first_gpu_of(node));
      walks = walks_in_grid(*grid, first, members);
    } else if (const IntraNode intra = fabric.node(node).intra;
               intra == IntraNode::kMesh ||
               (intra == IntraNode::kPcie && std::ssize(members) <= kMostSearchedGpus)) {
      const std::vector<std::vector<int>> links = direct_links(fabric, members);
      if (!links.empty()) {
        for (const std::vector<int>& ring : most_rings(links)) {
          auto& walk = walks.emplace_back();
          for (int index : ring) walk.push_back(members[static_cast<std::size_t>(index)]);
        }
      }
    }
    if (walks.empty()) walks.push_back(members);
  }
  // As many channels as use all walks, and all NICs of the node that has fewest, equally.
  std::size_t rails = std::numeric_limits<std::size_t>::max();
  for (const auto& of_node : rails_) rails = std::min(rails, of_node.size());
  num_rails_ = static_cast<int>(rails);
  std::size_t channels = nodes_.size() == 1 ? 1 : rails;
  for (auto& walks : walks_) {
    // A large full mesh can spare a few of its many rings.
    const bool is_mesh = fabric.node(fabric.node_of(walks[0][0])).intra == IntraNode::kMesh;
    while (is_mesh && walks.size() > 1 && std::lcm(channels, walks.size()) > kMostPlacedChannels)
      walks.pop_back();
    channels = std::lcm(channels, walks.size());
  }
  if (channels > kMostPlacedChannels)
    throw Error(ErrorKind::kUnsupported,
                "a collective over nodes of " + std::to_string(rails) + " NICs and " +
                    std::to_string(walks_.front().size()) + " rings inside would need " +
                    std::to_string(channels) + " channels, more than " +
                    std::to_string(kMostPlacedChannels) +
                    "; describe several NICs of a node as one with their total bandwidth");
  num_channels_ = static_cast<int>(channels);
}

std::vector<std::uint32_t> GroupGeometry::ring(int channel) const {
  const auto c = static_cast<std::size_t>(channel);
  std::vector<std::uint32_t> order;
  order.reserve(static_cast<std::size_t>(num_ranks_));
  for (std::size_t node = 0; node < nodes_.size(); ++node) {
    const std::vector<std::uint32_t>& walk = walks_[node][c % walks_[node].size()];
    std::ranges::rotate_copy(walk, std::ranges::find(walk, rails_[node][c % rails_[node].size()]),
                             std::back_inserter(order));
  }
  return order;
}

std::size_t GroupGeometry::place_of_node(const Fabric& fabric, std::uint32_t gpu) const {
  for (std::size_t node = 0; node < nodes_.size(); ++node)
    if (fabric.node_of(nodes_[node].front()) == fabric.node_of(gpu)) return node;
  STEPCAST_CHECK(false, "a GPU that is not in the group");
}

void GroupGeometry::route(const Fabric& fabric, int channel, std::uint32_t from, std::uint32_t to,
                          bool on_rail_of_receiver, std::vector<LinkId>& path) const {
  const std::size_t source = place_of_node(fabric, from), target = place_of_node(fabric, to);
  if (source == target) return fabric.route(from, to, path);
  const auto c = static_cast<std::size_t>(channel);
  std::uint32_t out = rails_[source][c % rails_[source].size()];
  std::uint32_t in = rails_[target][c % rails_[target].size()];
  if (on_rail_of_receiver) {
    const std::vector<std::uint32_t>& peers = nodes_[target];
    const auto index = std::find(peers.begin(), peers.end(), to) - peers.begin();
    for (const auto& set : relay_sets(fabric, nodes_[source]))
      if (set.front() <= from) out = set[static_cast<std::size_t>(index) % set.size()];
    in = to;
  } else if (const auto exit = exit_of_rack(fabric, nodes_[source], out); exit && from != out) {
    out = exit->rail;
  }
  route_through_nic(fabric, from, out, in, path);
  fabric.route(in, to, path);
}

void GroupGeometry::load_rings(const Fabric& fabric) {
  LinkCounter counter(fabric);
  const auto channels = static_cast<std::size_t>(num_channels_);
  std::vector<RingLatency> latencies(channels);
  for (std::size_t node = 0; node < nodes_.size(); ++node) {
    const std::size_t walks = walks_[node].size();
    const std::vector<std::uint32_t>& own = nodes_[node];
    const bool leaves_over_pcie =
        nodes_.size() > 1 && own.size() > 1 &&
        fabric.node(fabric.node_of(own.front())).intra == IntraNode::kPcie;
    for (std::size_t w = 0; w < std::min(walks, channels) && !leaves_over_pcie; ++w) {
      const std::vector<std::uint32_t>& walk = walks_[node][w];
      const std::uint32_t times = channels_alike(channels, w, walks);
      RingLatency latency;
      if (walk.size() > 1)
        for (std::size_t i = 0; i < walk.size(); ++i)
          latency.add(counter.add_route(walk[i], walk[(i + 1) % walk.size()], times));
      for (std::size_t c = w; c < channels; c += walks) latencies[c].add(latency);
    }
    if (nodes_.size() == 1) continue;
    const std::size_t next = (node + 1) % nodes_.size();
    const std::optional<RingExit> first_exit = exit_of_rack(fabric, own, own.front());
    for (std::size_t c = 0; c < channels; ++c) {
      std::uint32_t out = rails_[node][c % rails_[node].size()];
      const std::uint32_t in = rails_[next][c % rails_[next].size()];
      // Either all rings of a rack change their NIC, or none does.
      if (first_exit && first_exit->rail != own.front()) out = exit_of_rack(fabric, own, out)->rail;
      if (leaves_over_pcie) latencies[c].add(Seconds{});  // PCIe links have no latency.
      const Seconds hop = leaves_over_pcie
                              ? count_pcie_ring(fabric, walks_[node][c % walks], out, in, counter)
                              : counter.add_route(out, in);
      longest_ring_hop_ = std::max(longest_ring_hop_, hop);
      latencies[c].add(hop);
    }
  }
  for (const RingLatency& latency : latencies)
    ring_latency_ = std::max(ring_latency_, latency.without_fastest_hop());
  ring_links_ = counter.take();
  const auto uses = [&](LinkKind kind) {
    return std::ranges::any_of(
        ring_links_, [&](const LinkWeight& use) { return fabric.links()[use.link].kind == kind; });
  };
  has_switch_ = uses(LinkKind::kGpuUp) && !uses(LinkKind::kHost);
  intra_bandwidth_ = num_channels_ * least_share(fabric, ring_links_, false);
  inter_bandwidth_ = num_channels_ * least_share(fabric, ring_links_, true);
}

/// In-switch reduction passes a GPU's NVLink once each way, and the same trees between nodes.
void GroupGeometry::load_trees(const Fabric& fabric) {
  trees_ = find_tree_loads(fabric, {walks_, rails_, static_cast<std::uint32_t>(num_channels_),
                                    ring_links_, static_cast<std::uint32_t>(num_nodes_)});
  tree_links_ = std::exchange(trees_.halves, {});
  // An odd load halves the unit flow, and so doubles the tree's share of a contended NIC. A link
  // that limits nothing must not cause that, so its load is rounded up instead.
  const bool whole = std::ranges::all_of(tree_links_, [&](const LinkWeight& use) {
    return use.weight % 2 == 0 ||
           (fabric.is_non_blocking() && fabric.links()[use.link].kind > LinkKind::kNicDown);
  });
  halves_per_tree_unit_ = whole ? 2 : 1;
  const auto halves = static_cast<std::uint32_t>(halves_per_tree_unit_);
  for (LinkWeight& use : tree_links_) use.weight = (use.weight + halves - 1) / halves;
  nvls_links_ =
      merged(scaled(fabric, ring_links_, 2 / halves, 0), scaled(fabric, tree_links_, 0, 1));
  std::erase_if(nvls_links_, [](const LinkWeight& use) { return use.weight == 0; });
}

/// The way of a rank's bytes to the root: down the chain of its node, then from node to node.
void GroupGeometry::find_tree_latency(const Fabric& fabric) {
  const auto blocks = static_cast<std::uint32_t>(nodes_.size());
  std::vector<LinkId> path;
  for (std::uint32_t tree = 0; tree < 2; ++tree) {
    const std::vector<std::uint32_t> parents = double_tree_parents(blocks, tree);
    std::vector<Seconds> to_parent(blocks);
    for (std::uint32_t block = 0; block < blocks; ++block) {
      if (parents[block] >= blocks) continue;
      path.clear();
      fabric.route(nodes_[block].front(), nodes_[parents[block]].front(), path);
      to_parent[block] = fabric.latency_of(path);
      longest_tree_hop_ = std::max(longest_tree_hop_, to_parent[block]);
    }
    for (std::uint32_t block = 0; block < blocks; ++block) {
      Seconds sum = chain_latency(fabric, nodes_[block]);
      for (std::uint32_t at = block; at < blocks; at = parents[at]) sum += to_parent[at];
      tree_latency_ = std::max(tree_latency_, sum);
    }
  }
}

PairGeometry::PairGeometry(const Fabric& fabric, std::uint32_t from, std::uint32_t to)
    : same_node_(fabric.node_of(from) == fabric.node_of(to)) {
  if (!same_node_)
    nic_channels_ = channels_of_nic(fabric.node(fabric.node_of(from)).nic_bandwidth.value());
  LinkCounter counter(fabric);
  counter.add_route(from, to);
  links_ = counter.take();
  for (const LinkWeight& use : links_)
    latency_ += fabric.links()[use.link].latency *
                (static_cast<double>(use.weight) / fabric.links()[use.link].parts);
  bandwidth_ = std::min(least_share(fabric, links_, false), least_share(fabric, links_, true));
  if (fabric.fewer_detours() == nullptr) return;
  PairGeometry other(*fabric.fewer_detours(), from, to);
  if (other.bandwidth_ >= bandwidth_) *this = std::move(other);
}

}  // namespace stepcast
