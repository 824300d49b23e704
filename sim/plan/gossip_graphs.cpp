#include "sim/plan/gossip_graphs.h"

#include <algorithm>
#include <complex>

#include "sim/base/named_table.h"
#include "sim/base/numerics/portable_math.h"

namespace stepcast {
namespace {

using Peers = std::vector<GossipPeer>;
using Complex = std::complex<double>;

/// Returns the powers of two that are smaller than `sites`.
std::vector<std::int64_t> powers(std::int64_t sites) {
  std::vector<std::int64_t> result;
  for (std::int64_t power = 1; power < sites; power *= 2) result.push_back(power);
  return result;
}

/// Adds `peer` unless it is already listed. On a ring of two sites, for example, both neighbors are
/// the same site.
void add(Peers& peers, const GossipPeer& peer) {
  if (std::ranges::find(peers, peer) == peers.end()) peers.push_back(peer);
}

std::vector<Peers> ring(std::int64_t sites) {
  Peers peers;
  add(peers, {.right = 1});
  add(peers, {.right = sites - 1});
  return {peers};
}

std::int64_t side_of(std::int64_t sites) {
  std::int64_t side = 1;
  while (side * side < sites) ++side;
  return side;
}

std::vector<Peers> torus(std::int64_t sites) {
  const std::int64_t last = side_of(sites) - 1;
  Peers peers;
  for (const std::int64_t way : {std::int64_t{1}, last}) {
    add(peers, {.right = way});
    add(peers, {.down = way});
  }
  return {peers};
}

std::vector<Peers> all_exponential(std::int64_t sites) {
  Peers peers;
  for (const std::int64_t power : powers(sites)) peers.push_back({.right = power});
  return {peers};
}

std::vector<Peers> one_peer_exponential(std::int64_t sites) {
  std::vector<Peers> turns;
  for (const std::int64_t power : powers(sites)) turns.push_back({{.right = power}});
  return turns;
}

std::vector<Peers> there_and_back_exponential(std::int64_t sites) {
  std::vector<Peers> turns;
  for (const std::int64_t power : powers(sites)) {
    turns.push_back({{.right = power}});
    if (2 * power != sites) turns.push_back({{.right = sites - power}});
  }
  return turns;
}

std::vector<Peers> complete(std::int64_t sites) {
  Peers peers;
  for (std::int64_t i = 1; i < sites; ++i) peers.push_back({.right = i});
  return {peers};
}

/// Returns the first `count` powers of the root of unity e^(2 pi i / count), which is computed from
/// its Taylor series.
std::vector<Complex> roots_of_unity(std::int64_t count) {
  constexpr double kPi = 3.14159265358979323846;
  const Complex angle(0, 2 * kPi / static_cast<double>(count));
  Complex root = 0, term = 1;
  for (int i = 1; i < 60; ++i) {
    root += term;
    term *= angle / static_cast<double>(i);
  }
  std::vector<Complex> roots = {1};
  for (std::int64_t i = 1; i < count; ++i) roots.push_back(roots.back() * root);
  return roots;
}

std::int64_t columns_of(const GossipGraph& graph, std::int64_t sites) {
  return graph.torus ? side_of(sites) : sites;
}

/// Returns the worst-case fraction of the variance between sites that remains after one cycle of
/// gossip exchanges. This is the squared modulus of the second-largest eigenvalue of the cycle's
/// mixing matrix. The eigenvectors are the Fourier modes of the ring or torus; the constant mode,
/// whose eigenvalue is 1, is skipped.
double left_after_all_turns(const GossipGraph& graph, std::int64_t sites,
                            const std::vector<Peers>& turns) {
  const std::int64_t columns = columns_of(graph, sites), rows = sites / columns;
  const std::vector<Complex> across = roots_of_unity(columns), along = roots_of_unity(rows);
  double left = 0;
  for (std::int64_t wave = 1; wave < sites; ++wave) {
    const std::int64_t down = wave / columns, right = wave % columns;
    Complex product = 1;
    for (const Peers& peers : turns) {
      Complex sum = 1;
      for (const GossipPeer& peer : peers)
        sum += along[static_cast<std::size_t>(peer.down * down % rows)] *
               across[static_cast<std::size_t>(peer.right * right % columns)];
      product *= sum / static_cast<double>(peers.size() + 1);
    }
    left = std::max(left, std::norm(product));
  }
  return left;
}

std::int64_t exchanges_to_all(const GossipGraph& graph, std::int64_t sites,
                              const std::vector<Peers>& turns) {
  std::vector<bool> know(static_cast<std::size_t>(sites));
  std::vector<std::int64_t> knowing = {0};
  know[0] = true;
  std::int64_t exchanges = 0;
  for (; std::ssize(knowing) < sites; ++exchanges) {
    const auto before = knowing.size();
    for (const GossipPeer& peer : turns[static_cast<std::size_t>(exchanges) % turns.size()])
      for (std::size_t i = 0; i < before; ++i) {
        const std::int64_t other = site_at(graph, sites, knowing[i], peer);
        if (know[static_cast<std::size_t>(other)]) continue;
        know[static_cast<std::size_t>(other)] = true;
        knowing.push_back(other);
      }
  }
  return exchanges;
}

}  // namespace

std::span<const GossipGraph> gossip_graph_table() {
  static const GossipGraph kGraphs[] = {
      {"one_peer_exponential", one_peer_exponential, false,
       "one peer per exchange, cycling through offsets 1, 2, 4, ... [Ying et al. 2021]"},
      {"there_and_back_exponential", there_and_back_exponential, false,
       "one peer per exchange, at offsets +-1, 2, 4, ..., as in SGP's script [Assran et al. 2019]"},
      {"exponential", all_exponential, false, "all peers at offsets 1, 2, 4, ... at once"},
      {"ring", ring, false, "both neighbors on a ring (D-PSGD) [Lian et al. 2017]"},
      {"torus", torus, true, "the four neighbors on a torus of q x q sites"},
      {"complete", complete, false, "all other sites, point to point; for few sites"},
  };
  return kGraphs;
}

const GossipGraph& find_gossip_graph(std::string_view name) {
  return find_row(gossip_graph_table(), name, "graph of sites");
}

GossipGraph gossip_graph_of(const BetweenSites& rule) {
  if (rule.distances.empty()) return find_gossip_graph(rule.graph);
  const auto turns = [distances = rule.distances](std::int64_t sites) {
    std::vector<Peers> all;
    for (const std::vector<std::int64_t>& turn : distances) {
      Peers& peers = all.emplace_back();
      for (const std::int64_t places : turn)
        add(peers, {.right = (places % sites + sites) % sites});
    }
    return all;
  };
  return {.name = "given", .turns = turns, .description = {}};
}

std::vector<GossipPeer> all_peers(const GossipGraph& graph, std::int64_t sites) {
  Peers all;
  for (const Peers& peers : graph.turns(sites))
    for (const GossipPeer& peer : peers) add(all, peer);
  return all;
}

std::int64_t site_at(const GossipGraph& graph, std::int64_t sites, std::int64_t site,
                     const GossipPeer& peer, bool back) {
  const std::int64_t columns = columns_of(graph, sites), rows = sites / columns;
  const std::int64_t down = back ? rows - peer.down : peer.down,
                     right = back ? columns - peer.right : peer.right;
  return (site / columns + down) % rows * columns + (site + right) % columns;
}

GossipSpeed gossip_speed(const GossipGraph& graph, std::int64_t sites) {
  const std::vector<Peers> turns = graph.turns(sites);
  const double squared = left_after_all_turns(graph, sites, turns);
  GossipSpeed speed{.left = 0, .exchanges_to_all = exchanges_to_all(graph, sites, turns)};
  // A value of at most 1e-24 is rounding error. It means that one cycle of exchanges gives all
  // sites the exact average, so the remaining difference `left` stays 0.
  if (squared > 1e-24)
    speed.left = exponential(natural_log(squared) / (2 * static_cast<double>(turns.size())));
  return speed;
}

}  // namespace stepcast
