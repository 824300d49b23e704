// FlowSolver whose links SimGrid divides (simgrid_platform.h).
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "sim/network/flow_clock.h"
#include "sim/network/simgrid_platform.h"

namespace stepcast {
namespace {

class SimgridLinks {
 public:
  struct Transfer {
    SharedTransfer shared;
    std::int32_t limiter = -1;
  };

  void reset(std::span<const double> capacities) {
    for (std::size_t i = 0; i < capacities.size(); ++i) {
      if (i == links_.size()) {
        links_.push_back(platform_.add_link("link" + std::to_string(i), capacities[i]));
        hops_.push_back(links_.back().link->get_impl());
      }
      links_[i].set_capacity(capacities[i]);
    }
  }

  Transfer start(std::span<const std::uint32_t> path, double rate_bound) {
    route_.clear();
    for (std::uint32_t link : path) route_.push_back(hops_[link]);
    // SimGrid ignores the rate of a Comm without actors: a link of its own bounds it.
    const std::int32_t limiter = rate_bound > 0 ? take_limiter(rate_bound) : -1;
    if (limiter >= 0)
      route_.push_back(limiters_[static_cast<std::size_t>(limiter)].link->get_impl());
    return {.shared = platform_.start(route_), .limiter = limiter};
  }

  void share() { platform_.share(); }
  double rate(const Transfer& transfer) const { return transfer.shared.rate(); }

  void end(std::vector<Transfer>& transfers) {
    for (Transfer& transfer : transfers) {
      if (transfer.limiter >= 0) free_limiters_.push_back(transfer.limiter);
      ended_.push_back(std::move(transfer.shared));
    }
    platform_.end(ended_);
    ended_.clear();
  }

 private:
  std::int32_t take_limiter(double bound) {
    if (free_limiters_.empty()) {
      free_limiters_.push_back(static_cast<std::int32_t>(limiters_.size()));
      limiters_.push_back(platform_.add_link("bound" + std::to_string(limiters_.size()), bound));
    }
    const std::int32_t index = free_limiters_.back();
    free_limiters_.pop_back();
    limiters_[static_cast<std::size_t>(index)].set_capacity(bound);
    return index;
  }

  SimgridPlatform platform_;
  std::vector<PoolLink> links_;
  SimgridPlatform::Route hops_;  // by link: SimGrid finds each by a dynamic cast
  std::vector<PoolLink> limiters_;
  std::vector<std::int32_t> free_limiters_;
  SimgridPlatform::Route route_;
  std::vector<SharedTransfer> ended_;
};

}  // namespace

FlowSolver& simgrid_solver() {
  static FlowSolver* const solver = new FlowClock<SimgridLinks>;
  return *solver;
}

}  // namespace stepcast
