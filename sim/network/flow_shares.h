// Keeps the max-min fair rates of the transfers in flight up to date, and asks a solver only for
// rates that it has not seen yet.
//
// Transfers that share links, directly or through other transfers, form a component. The rates
// within a component depend on nothing but the routes of its members, and a training step repeats
// the same few components for every microbatch and layer. So a start or an end changes only the
// rates of its own component, and the solver's result for a small component is cached.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "sim/network/hash_index.h"

namespace stepcast {

/// The number of a transfer in flight. Numbers are small, and reused after a transfer has ended.
using FlowId = std::uint32_t;

/// Everything that a transfer's rate depends on, apart from other transfers.
struct FlowRoute {
  struct Use {
    std::uint32_t link = 0;
    std::uint32_t weight = 0;  ///< how often `path` names the link
  };
  std::vector<std::uint32_t> path;
  double rate_bound = 0;       ///< bytes per second; <= 0 is no bound
  std::vector<Use> uses = {};  ///< each link of `path` once, in order of first occurrence
};

/// Computes max-min fair rates (flow_solver.h).
class MaxminBackEnd {
 public:
  struct Member {
    FlowId flow = 0;
    const FlowRoute* route = nullptr;
    double rate = 0;  ///< bytes per second
  };

  virtual ~MaxminBackEnd() = default;
  /// Drops all transfers, and sets the capacities of the links in bytes per second.
  virtual void reset(std::span<const double> capacities) = 0;
  /// Sets the rate of every member. No other transfer in flight uses a link of theirs.
  virtual void solve(std::span<Member> component) = 0;
  /// Discards the back end's state of a finished transfer. That transfer may never have been passed
  /// to solve().
  virtual void end(FlowId flow) = 0;
};

class FlowShares {
 public:
  using Member = MaxminBackEnd::Member;

  explicit FlowShares(std::unique_ptr<MaxminBackEnd> back_end) : back_end_(std::move(back_end)) {}

  /// Drops all transfers and cached rates, so that no result depends on an earlier simulation.
  void reset(std::span<const double> capacities);
  void start(FlowId flow, std::span<const std::uint32_t> path, double rate_bound);
  void end(FlowId flow);
  /// Returns the rates of all transfers that the starts and ends since the last call may have
  /// changed. The result is valid until the next call.
  std::span<const Member> update();

 private:
  using RouteId = std::uint32_t;
  struct Flow {
    const FlowRoute* route = nullptr;  ///< null after the transfer has ended
    RouteId route_id = 0;
    std::uint64_t visited = 0;  ///< the last update() that reached the transfer
  };
  struct LinkState {
    std::vector<FlowId> flows;
    std::uint64_t visited = 0;
  };
  struct CachedRate {
    RouteId route = 0;
    double rate = 0;
  };
  /// The entries of `cached_rates_` for one component, by ascending route.
  struct CachedComponent {
    std::size_t first = 0, size = 0;
  };

  void clear_cache();
  RouteId route_id(std::span<const std::uint32_t> path, double rate_bound);
  void update_component(FlowId seed);
  void find_rates(std::span<Member> component);

  std::unique_ptr<MaxminBackEnd> back_end_;
  std::vector<std::unique_ptr<FlowRoute>> routes_;
  HashIndex routes_by_hash_;
  std::vector<Flow> flows_;  ///< indexed by FlowId
  std::vector<LinkState> links_;
  std::vector<FlowId> started_;             ///< the transfers started since the last update()
  std::vector<std::uint32_t> freed_links_;  ///< links of ended transfers that others still use
  std::uint64_t updates_ = 0;
  std::vector<Member> updated_;
  std::vector<CachedComponent> cache_;
  HashIndex cache_by_hash_;  ///< finds a cached component by a hash of its routes
  std::vector<CachedRate> cached_rates_;
  /// For each route, the cached rate of a transfer that shares no link; 0 if unknown.
  std::vector<double> rates_alone_;
  std::vector<std::uint32_t> weights_;  ///< scratch counts by link; zero between calls
};

}  // namespace stepcast
