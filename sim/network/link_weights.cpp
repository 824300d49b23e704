#include "sim/network/link_weights.h"

#include <algorithm>
#include <limits>
#include <utility>

namespace stepcast {
namespace {

/// Returns each link of `lists` once, by ascending id, with the sum of its weights.
LinkWeights added_up(std::initializer_list<std::span<const LinkWeight>> lists) {
  // Most links occur many times, so only the distinct ones are sorted.
  constexpr std::uint32_t kUnused = ~0u;
  thread_local std::vector<std::uint32_t> sums_of_thread;  // by link; kUnused between calls
  thread_local std::vector<LinkId> links_of_thread;
  std::vector<std::uint32_t>& sums = sums_of_thread;
  std::vector<LinkId>& links = links_of_thread;
  links.clear();
  for (const std::span<const LinkWeight> uses : lists)
    for (const LinkWeight& use : uses) {
      if (use.link >= sums.size()) sums.resize(2 * std::size_t{use.link} + 1, kUnused);
      if (sums[use.link] == kUnused) {
        sums[use.link] = 0;
        links.push_back(use.link);
      }
      sums[use.link] += use.weight;
    }
  if (!std::ranges::is_sorted(links)) std::ranges::sort(links);
  LinkWeights weights(links.size());
  for (std::size_t i = 0; i < links.size(); ++i)
    weights[i] = {links[i], std::exchange(sums[links[i]], kUnused)};
  return weights;
}

}  // namespace

bool is_inter_node(LinkKind kind) {
  switch (kind) {
    case LinkKind::kGpuUp:
    case LinkKind::kGpuDown:
    case LinkKind::kMesh:
    case LinkKind::kBoardUp:
    case LinkKind::kBoardDown:
    case LinkKind::kHost:
      return false;
    case LinkKind::kSlotUp:
    case LinkKind::kSlotDown:
    case LinkKind::kNicUp:
    case LinkKind::kNicDown:
    case LinkKind::kLeafUp:
    case LinkKind::kLeafDown:
    case LinkKind::kSpineUp:
    case LinkKind::kSpineDown:
    case LinkKind::kPeer:
    case LinkKind::kWan:
      return true;
  }
  return false;
}

[[gnu::flatten]] Seconds LinkCounter::add_route(std::uint32_t from, std::uint32_t to,
                                                std::uint32_t times) {
  path_.clear();
  path_.reserve(8);
  fabric_.route(from, to, path_);
  add_path(path_, times);
  return fabric_.has_latency() ? fabric_.latency_of(path_) : Seconds{};
}

void LinkCounter::add_path(std::span<const LinkId> path, std::uint32_t times) {
  if (uses_.capacity() == 0) uses_.reserve(128);
  for (LinkId link : path) uses_.push_back({link, times});
}

LinkWeights LinkCounter::take() {
  // Few uses are sorted, many are counted in a table of all links.
  const bool few = uses_.size() * 8 < fabric_.links().size();
  LinkWeights weights = few ? added_up({uses_}) : counted();
  uses_.clear();
  return weights;
}

LinkWeights LinkCounter::counted() const {
  std::vector<std::uint32_t> table(fabric_.links().size(), 0);
  for (const LinkWeight& use : uses_) table[use.link] += use.weight;
  LinkWeights weights;
  for (LinkId link = 0; link < table.size(); ++link)
    if (table[link] > 0) weights.push_back({link, table[link]});
  return weights;
}

double least_share(const Fabric& fabric, const LinkWeights& weights, bool inter_node) {
  double least = std::numeric_limits<double>::infinity();
  for (const LinkWeight& use : weights) {
    const Link& link = fabric.links()[use.link];
    if (is_inter_node(link.kind) == inter_node)
      least = std::min(least, link.rate_of_part() / use.weight);
  }
  return least;
}

LinkWeights scaled(const Fabric& fabric, LinkWeights weights, std::uint32_t intra,
                   std::uint32_t inter) {
  for (LinkWeight& use : weights)
    use.weight *= is_inter_node(fabric.links()[use.link].kind) ? inter : intra;
  return weights;
}

LinkWeights merged(const LinkWeights& a, const LinkWeights& b) { return added_up({a, b}); }

}  // namespace stepcast
