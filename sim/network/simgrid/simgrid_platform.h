// What SimGrid does for the network: it divides the bandwidth of links among the transfers that are
// under way. Its platform is two hosts and a pool of links without latency. A transfer is an
// actor-free Comm between the two hosts, and its route is whatever it was given. So topology and
// routing stay in our own code, and a pool whose capacities are set anew serves one simulation
// after the other.
//
// Time is ours (flow_clock.cpp): SimGrid's clock stands at zero for good, and a transfer ends
// when it is told to. A clock that went on from one simulation to the next would let the last bits
// of a result depend on what was simulated before.
//
// With a latency on a link, model CM02 shares the link in proportion to 1/latency: so links have
// none. Cross-traffic, the TCP window and the correction factors of LV08 are off.
#pragma once

#include <map>
#include <simgrid/s4u.hpp>
#include <span>
#include <string>

// SimGrid's smaller headers lean on s4u.hpp.
#include <simgrid/kernel/resource/Model.hpp>
#include <simgrid/kernel/routing/NetZoneImpl.hpp>

namespace stepcast {

/// A zone whose every route is the list of links that was put there before.
class GivenRouteZone final : public simgrid::kernel::routing::NetZoneImpl {
 public:
  using Links = decltype(simgrid::kernel::routing::Route::link_list_);
  explicit GivenRouteZone(const std::string& name) : NetZoneImpl(name) {}
  void get_local_route(const simgrid::kernel::routing::NetPoint*,
                       const simgrid::kernel::routing::NetPoint*,
                       simgrid::kernel::routing::Route* into, double*) override {
    into->link_list_.insert(into->link_list_.end(), next_route.begin(), next_route.end());
  }
  /// Only SimGrid's tracing draws zones. SimGrid 3.30 has no default for this function.
  void get_graph(const s_xbt_graph_t*, std::map<std::string, xbt_node_t, std::less<>>*,
                 std::map<std::string, xbt_edge_t, std::less<>>*) override {}
  Links next_route;
};

/// A link of the pool and the capacity it has at the moment, in bytes per second.
struct PoolLink {
  simgrid::s4u::Link* link = nullptr;
  double capacity = 0;
  void set_capacity(double bytes_per_second);
};

/// A transfer under way, as SimGrid knows it.
struct SharedTransfer {
  simgrid::s4u::CommPtr comm;
  simgrid::kernel::resource::Action* action = nullptr;

  /// Bytes per second, as of the last share().
  double rate() const { return action->get_rate(); }
};

/// SimGrid allows one per process, and not to make a second one after the first.
class SimgridPlatform {
 public:
  using Route = GivenRouteZone::Links;

  SimgridPlatform();
  SimgridPlatform(const SimgridPlatform&) = delete;
  SimgridPlatform& operator=(const SimgridPlatform&) = delete;

  PoolLink add_link(const std::string& name, double capacity);

  /// Starts a transfer, which takes part in the next share().
  SharedTransfer start(const Route& route);
  /// Divides the links anew among all transfers.
  void share() { network_->next_occurring_event(0); }
  /// Ends transfers, whose links are free in the next share(). Each has taken part in a share().
  void end(std::span<SharedTransfer> transfers);

 private:
  simgrid::s4u::Engine engine_;
  GivenRouteZone* zone_ = nullptr;  // of the two hosts; SimGrid owns it
  GivenRouteZone* pool_ = nullptr;  // of the links; lives as long as the process
  simgrid::s4u::Host* source_ = nullptr;
  simgrid::s4u::Host* destination_ = nullptr;
  simgrid::kernel::resource::Model* network_ = nullptr;
};

}  // namespace stepcast
