#include "sim/network/simgrid/simgrid_platform.h"

#include <xbt/log.h>

#include <array>
#include <csignal>
#include <cstdint>

#include "sim/base/error.h"
#include "sim/network/simgrid/simgrid_names.h"

namespace stepcast {
namespace {

namespace sg = simgrid::s4u;
using simgrid::kernel::resource::ActionHeap;

/// A payload so large that SimGrid never finishes a transfer before end() is called.
constexpr std::uint64_t kEndlessPayload = std::uint64_t{1} << 62;

/// Saves the handlers of SIGINT, SIGSEGV and SIGBUS, and restores them on destruction. This removes
/// the handlers that SimGrid's engine installs.
class KeptSignals {
 public:
  KeptSignals() {
    for (std::size_t i = 0; i < kSignals.size(); ++i) sigaction(kSignals[i], nullptr, &kept_[i]);
  }
  ~KeptSignals() {
    for (std::size_t i = 0; i < kSignals.size(); ++i) sigaction(kSignals[i], &kept_[i], nullptr);
  }
  KeptSignals(const KeptSignals&) = delete;
  KeptSignals& operator=(const KeptSignals&) = delete;

 private:
  static constexpr std::array<int, 3> kSignals{SIGINT, SIGSEGV, SIGBUS};
  std::array<struct sigaction, 3> kept_{};
};

/// Creates SimGrid's engine without logging. It gets no argv, so it cannot parse the user's flags.
sg::Engine quiet_engine() {
  const KeptSignals kept;
  xbt_log_control_set("root.thres:critical");
  return sg::Engine("stepcast");
}

}  // namespace

void PoolLink::set_capacity(double bytes_per_second) {
  if (capacity == bytes_per_second) return;
  link->set_bandwidth(bytes_per_second);
  capacity = bytes_per_second;
}

SimgridPlatform::SimgridPlatform() : engine_(quiet_engine()) {
  const KeptSignals kept;
  for (const char* option :
       {"network/model:CM02", "network/crosstraffic:0", "network/TCP-gamma:1e30",
        "network/bandwidth-factor:1", "network/latency-factor:1", "network/weight-S:0",
        "maxmin/precision:1e-9"})
    sg::Engine::set_config(option);
  // In SimGrid 4 a root zone already exists, so make the new zone its child. In earlier versions,
  // the first zone that is created becomes the root.
  sg::NetZone* const root = engine_.get_netzone_root();
  zone_ = new GivenRouteZone("network");
  if (root != nullptr) zone_->set_parent(root->get_impl());
  source_ = add_host(*zone_->get_iface(), "from", 1e9)->seal();
  destination_ = add_host(*zone_->get_iface(), "to", 1e9)->seal();
  // Links are created in a separate zone without a parent. The engine's first run seals the root
  // zone and its children, after which no link can be added to them.
  pool_ = new GivenRouteZone("pool");
  pool_->set_network_model(zone_->get_network_model());
  for (auto* const model : engine_.get_all_models())
    if (model->get_name().starts_with("Network")) network_ = model;
  if (network_ == nullptr) throw InternalError("SimGrid has no model of the network");
}

PoolLink SimgridPlatform::add_link(const std::string& name, double capacity) {
  sg::Link* link = stepcast::add_link(*pool_->get_iface(), name, capacity);
  return {.link = link->set_latency(0)->seal(), .capacity = capacity};
}

SharedTransfer SimgridPlatform::start(const Route& route) {
  zone_->next_route = route;
  SharedTransfer transfer{.comm = sg::Comm::sendto_init()};
  transfer.comm->set_payload_size(kEndlessPayload);
  transfer.comm->set_source(source_);
  transfer.comm->set_destination(destination_);  // This looks up the route and starts the transfer.
  transfer.action = &network_->get_started_action_set()->back();
  if (transfer.action->get_activity() != transfer.comm->get_impl())
    throw InternalError("SimGrid has started another transfer than it was asked for");
  return transfer;
}

void SimgridPlatform::end(std::span<SharedTransfer> transfers) {
  for (const SharedTransfer& transfer : transfers)
    network_->get_action_heap().update(transfer.action, 0, ActionHeap::Type::normal);
  engine_.run_until(0);
}

}  // namespace stepcast
