// The SimGrid engine of this process, with pools of hosts and links that serve one simulation after
// the other. A transfer is an actor-free Comm between two hosts. Its route is given with it,
// because SimGrid's zones have one route per pair of hosts, and NCCL has one per channel and queue
// pair.
//
// The flow model (simgrid_solver.cpp) only reads the transfers' rates. SimGrid's clock stands still
// meanwhile, and a transfer ends when it is told to. At message fidelity (simgrid_messages.cpp),
// transfers have their real payloads, and the engine runs.
//
// With a latency on a link, model CM02 shares the link in proportion to 1/latency: so links have
// none, and a timer delays each arrival. Cross-traffic, the TCP window and the correction factors
// of LV08 are off.
#pragma once

#include <functional>
#include <map>
#include <simgrid/s4u.hpp>
#include <span>
#include <string>
#include <vector>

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

  static SimgridPlatform& instance();
  SimgridPlatform(const SimgridPlatform&) = delete;
  SimgridPlatform& operator=(const SimgridPlatform&) = delete;

  PoolLink add_link(const std::string& name, double capacity);

  /// A payload so large that SimGrid never finishes the transfer before end() is called.
  static constexpr double kEndless = 0x1p62;
  /// Starts a transfer between two hosts, which takes part in the next share() or run().
  SharedTransfer start(const Route& route, std::uint32_t from = 0, std::uint32_t to = 1,
                       double bytes = kEndless);
  /// Divides the links anew among all transfers.
  void share() { network_->next_occurring_event(simgrid::s4u::Engine::get_clock()); }
  /// Ends transfers, whose links are free in the next share(). Each has taken part in a share().
  void end(std::span<SharedTransfer> transfers);

  /// Sets the function that ends all endless transfers.
  void on_clear(std::function<void()> end_all) { end_all_ = std::move(end_all); }
  /// Ends all endless transfers, and rewinds the clock if this SimGrid allows it.
  void clear();
  /// Runs the engine until no transfer and no timer is left.
  void run() { engine_.run(); }
  /// Returns the transfers that the latest advance of the clock has finished.
  const auto& finished_actions() const { return *network_->get_finished_action_set(); }

 private:
  SimgridPlatform();
  simgrid::s4u::Host* host(std::uint32_t index);

  simgrid::s4u::Engine engine_;
  GivenRouteZone* pool_ = nullptr;  // of the hosts and links; lives as long as the process
  std::vector<simgrid::s4u::Host*> hosts_;
  std::function<void()> end_all_;
  simgrid::kernel::resource::Model* network_ = nullptr;
};

}  // namespace stepcast
