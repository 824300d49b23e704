#include "sim/network/exchange_loads.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

namespace stepcast {
namespace {

constexpr std::size_t kMaxShifts = 16;    // of an exchange, sampled evenly among all of them
constexpr std::size_t kManyShifts = 128;  // where flows do not spread evenly
/// How much slower than the links whole weights may make an exchange.
constexpr double kTolerance = 1e-3;

/// Up to `most` of 1 .. n-1, evenly spread.
std::vector<std::size_t> shifts_of(std::size_t n, std::size_t most) {
  std::vector<std::size_t> shifts;
  if (n < 2) return shifts;
  const std::size_t count = std::min(n - 1, most);
  for (std::size_t i = 0; i < count; ++i) shifts.push_back(1 + i * (n - 1) / count);
  return shifts;
}

/// One exchange, counted message by message.
class Exchange {
 public:
  Exchange(const Fabric& fabric, const std::vector<std::vector<std::uint32_t>>& nodes,
           std::size_t most_shifts)
      : fabric_(fabric), nodes_(nodes) {
    for (const auto& node : nodes) {
      largest_ = std::max(largest_, node.size());
      ranks_ += node.size();
      relays_.push_back(relay_sets(fabric, node));
      pxn_ = pxn_ && relays_.back().size() == 1;
    }
    local_ = shifts_of(largest_, most_shifts);
    remote_ = shifts_of(nodes.size(), most_shifts);
    count_local();
    if (!pxn_ && nodes.size() > 1) count_relays();
    count_remote();
  }

  Seconds latency() const { return latency_; }
  Seconds mean_latency() const {
    return remote_ways_ > 0 ? sum_of_remote_ / remote_ways_ : Seconds{};
  }
  /// Peers that one unit flow serves, all of them together.
  double in_turn() const {
    return static_cast<double>(nodes_.size() > 1 ? ranks_ - largest_ : largest_ - 1);
  }
  std::size_t rounds() const { return nodes_.size() > 1 ? remote_.size() : local_.size(); }

  double bandwidth(bool inter_node) const {
    double least = std::numeric_limits<double>::infinity();
    for (const Load& load : loads_) {
      const Link& link = fabric_.links()[load.link];
      if (is_inter_node(link.kind) == inter_node)
        least = std::min(least, in_turn() * link.rate_of_part() / load.messages);
    }
    return least;
  }

  LinkWeights weights(std::size_t flows) const {
    LinkWeights weights;
    weights.reserve(loads_.size());
    for (const Load& load : loads_)
      weights.push_back(
          {load.link, rounded_up(load.messages * static_cast<double>(flows) / in_turn())});
    return weights;
  }

 private:
  struct Load {
    LinkId link = 0;
    double messages = 0;  ///< that pass it in the whole exchange
  };

  static std::uint32_t rounded_up(double weight) {
    return std::max(1u, static_cast<std::uint32_t>(std::ceil(weight * (1 - 1e-9))));
  }

  /// Messages inside nodes, and with PXN the first hop of those that leave: as many to every local
  /// rank as there are nodes.
  void count_local() {
    LinkCounter counter(fabric_);
    for (const std::size_t shift : local_)
      for (const auto& members : nodes_)
        for (std::size_t i = 0; i < members.size(); ++i)
          if (shift < members.size())
            latency_ = std::max(
                latency_, counter.add_route(members[i], members[(i + shift) % members.size()]));
    add(counter, static_cast<double>(pxn_ ? nodes_.size() : 1) * static_cast<double>(largest_ - 1) /
                     static_cast<double>(std::max<std::size_t>(1, local_.size())));
  }

  /// Counts the first hop of the messages that leave nodes of several relay sets.
  void count_relays() {
    LinkCounter counter(fabric_);
    for (std::size_t node = 0; node < nodes_.size(); ++node)
      for (const auto& set : relays_[node]) {
        const auto each = static_cast<std::uint32_t>(
            (ranks_ - nodes_[node].size() + set.size() - 1) / set.size());
        for (const std::uint32_t from : set)
          for (const std::uint32_t relay : set) counter.add_route(from, relay, each);
      }
    add(counter, 1);
  }

  /// Counts the messages between nodes. One GPU of a relay set sends all those for one receiver.
  void count_remote() {
    LinkCounter counter(fabric_);
    const std::size_t count = nodes_.size();
    const double times = static_cast<double>(count - 1) /
                         static_cast<double>(std::max<std::size_t>(1, remote_.size()));
    for (const std::size_t shift : remote_) {
      for (std::size_t node = 0; node < count; ++node) {
        const std::vector<std::uint32_t>& peers = nodes_[(node + shift) % count];
        for (std::size_t i = 0; i < peers.size(); ++i)
          for (const auto& set : relays_[node]) {
            const Seconds latency = counter.add_route(set[i % set.size()], peers[i],
                                                      static_cast<std::uint32_t>(set.size()));
            latency_ = std::max(latency_, latency);
            sum_of_remote_ += latency;
            ++remote_ways_;
          }
      }
      if (!pxn_) add(counter, times);  // The routes of all shifts would take too much memory.
    }
    add(counter, times);
  }

  void add(LinkCounter& counter, double times) {
    const LinkWeights uses = counter.take();
    std::vector<Load> sum;
    sum.reserve(loads_.size() + uses.size());
    auto at = loads_.begin();
    for (const LinkWeight& use : uses) {
      while (at != loads_.end() && at->link < use.link) sum.push_back(*at++);
      const bool here = at != loads_.end() && at->link == use.link;
      sum.push_back({use.link, times * use.weight + (here ? (at++)->messages : 0.0)});
    }
    sum.insert(sum.end(), at, loads_.end());
    loads_ = std::move(sum);
  }

  const Fabric& fabric_;
  const std::vector<std::vector<std::uint32_t>>& nodes_;
  std::vector<std::vector<std::span<const std::uint32_t>>> relays_;  // by node
  bool pxn_ = true;                                                  // Each node is one relay set.
  std::size_t largest_ = 0, ranks_ = 0;
  std::vector<std::size_t> local_, remote_;
  std::vector<Load> loads_;  // by ascending link
  Seconds latency_{}, sum_of_remote_{};
  double remote_ways_ = 0;
};

/// Of `flows` unit flows, as their whole weights allow it.
double bandwidth_of(const Fabric& fabric, const LinkWeights& weights, std::size_t flows) {
  return static_cast<double>(flows) *
         std::min(least_share(fabric, weights, false), least_share(fabric, weights, true));
}

}  // namespace

bool has_pxn(const Fabric& fabric, std::uint32_t gpu) {
  return fabric.node(fabric.node_of(gpu)).intra != IntraNode::kPcie;
}

std::vector<std::span<const std::uint32_t>> relay_sets(const Fabric& fabric,
                                                       std::span<const std::uint32_t> members) {
  const std::int64_t node = fabric.node_of(members.front()), first = fabric.first_gpu_of(node);
  const std::int64_t size =
      has_pxn(fabric, members.front()) ? gpus_sharing_nics(fabric.node(node)) : 1;
  std::vector<std::span<const std::uint32_t>> sets;
  for (auto begin = members.begin(); begin != members.end();) {
    const auto end =
        std::lower_bound(begin, members.end(), *begin + size - (*begin - first) % size);
    sets.emplace_back(begin, end);
    begin = end;
  }
  return sets;
}

ExchangeLoads find_exchange_loads(const Fabric& fabric,
                                  const std::vector<std::vector<std::uint32_t>>& nodes,
                                  bool direct) {
  const bool one_by_one = !direct && (nodes.size() == 1 || fabric.spreads_evenly());
  const auto loads_with = [&](const Exchange& exchange, std::size_t flows) {
    return ExchangeLoads{.links = exchange.weights(flows),
                         .peers_at_once = static_cast<int>(flows),
                         .intra_bandwidth = exchange.bandwidth(false),
                         .inter_bandwidth = exchange.bandwidth(true),
                         .latency = exchange.latency(),
                         .mean_latency = exchange.mean_latency()};
  };
  if (one_by_one) {
    const Exchange sampled(fabric, nodes, kMaxShifts);
    ExchangeLoads loads = loads_with(sampled, 1);
    const double exact = std::min(loads.intra_bandwidth, loads.inter_bandwidth);
    if (bandwidth_of(fabric, loads.links, 1) > exact * (1 - kTolerance)) return loads;
  }
  const Exchange all(fabric, nodes, kManyShifts);
  return loads_with(all, std::max<std::size_t>(1, all.rounds()));
}

}  // namespace stepcast
