// The solver back end that uses SimGrid to compute max-min fair bandwidths (simgrid_platform.h).
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "sim/network/simgrid/back_end.h"
#include "sim/network/simgrid/simgrid_platform.h"

namespace stepcast {
namespace {

/// Computes bandwidths with SimGrid. A transfer is registered with SimGrid only when it is first
/// passed to solve(), and stays registered until it ends.
class SimgridLinks final : public MaxminBackEnd {
 public:
  SimgridLinks() {
    platform_.on_clear([this] { reset({}); });
  }
  ~SimgridLinks() override { platform_.on_clear({}); }

  void reset(std::span<const double> capacities) override {
    for (FlowId flow = 0; flow < transfers_.size(); ++flow) end(flow);
    remove_ended();
    for (std::size_t i = 0; i < capacities.size(); ++i) {
      if (i == links_.size()) {
        links_.push_back(platform_.add_link("link" + std::to_string(i), capacities[i]));
        hops_.push_back(links_.back().link->get_impl());
      }
      links_[i].set_capacity(capacities[i]);
    }
  }

  void solve(std::span<Member> component) override {
    remove_ended();
    for (const Member& member : component) {
      if (member.flow >= transfers_.size()) transfers_.resize(member.flow + 1);
      if (!transfers_[member.flow].shared.comm) transfers_[member.flow] = start(*member.route);
    }
    platform_.share();
    for (Member& member : component) member.rate = transfers_[member.flow].shared.rate();
  }

  void end(FlowId flow) override {
    if (flow >= transfers_.size() || !transfers_[flow].shared.comm) return;
    Transfer transfer = std::exchange(transfers_[flow], {});
    if (transfer.limiter >= 0) free_limiters_.push_back(transfer.limiter);
    ended_.push_back(std::move(transfer.shared));
  }

 private:
  struct Transfer {
    SharedTransfer shared;
    std::int32_t limiter = -1;
  };

  Transfer start(const FlowRoute& route) {
    route_.clear();
    for (std::uint32_t link : route.path) route_.push_back(hops_[link]);
    // Enforce the transfer's bandwidth limit by adding a private link of that capacity to its
    // route. SimGrid ignores the limit that is set on a Comm without actors.
    const std::int32_t limiter = route.rate_bound > 0 ? take_limiter(route.rate_bound) : -1;
    if (limiter >= 0)
      route_.push_back(limiters_[static_cast<std::size_t>(limiter)].link->get_impl());
    return {.shared = platform_.start(route_), .limiter = limiter};
  }

  void remove_ended() {
    if (!ended_.empty()) platform_.end(ended_);
    ended_.clear();
  }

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

  SimgridPlatform& platform_ = SimgridPlatform::instance();
  std::vector<PoolLink> links_;
  // The SimGrid implementation object of each link, cached to avoid a dynamic cast.
  SimgridPlatform::Route hops_;
  std::vector<PoolLink> limiters_;
  std::vector<std::int32_t> free_limiters_;
  SimgridPlatform::Route route_;
  // The SimGrid state of each transfer, indexed by FlowId. An entry is empty if the transfer is not
  // registered with SimGrid.
  std::vector<Transfer> transfers_;
  std::vector<SharedTransfer> ended_;  // finished transfers not yet removed from SimGrid
};

}  // namespace
}  // namespace stepcast

stepcast::MaxminBackEnd* stepcast_new_simgrid_back_end() { return new stepcast::SimgridLinks; }
