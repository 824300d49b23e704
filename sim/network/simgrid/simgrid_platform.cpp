#include "sim/network/simgrid/simgrid_platform.h"

#include <xbt/log.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdint>

#include "sim/base/error.h"
#include "sim/network/simgrid/simgrid_names.h"

// SimGrid has no function that rewinds its clock, and the last bits of a result depend on the date
// at which its simulation starts. These are the clock's variable in 3.30 and in later versions. If
// the library exports neither, the clock keeps running from one simulation to the next.
[[gnu::weak]] extern double simgrid_old_clock __asm__("NOW");
[[gnu::weak]] extern double simgrid_clock __asm__("_ZN7simgrid6kernel10EngineImpl4now_E");

namespace stepcast {
namespace {

namespace sg = simgrid::s4u;
using simgrid::kernel::resource::ActionHeap;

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
  auto* const zone = new GivenRouteZone("network");  // SimGrid owns it.
  if (root != nullptr) zone->set_parent(root->get_impl());
  // Hosts and links are created in a separate zone without a parent. The engine's first run seals
  // the root zone and its children, after which nothing can be added to them.
  pool_ = new GivenRouteZone("pool");
  pool_->set_network_model(zone->get_network_model());
  pool_->set_cpu_pm_model(zone->get_cpu_pm_model());
  for (auto* const model : engine_.get_all_models())
    if (model->get_name().starts_with("Network")) network_ = model;
  if (network_ == nullptr) throw InternalError("SimGrid has no model of the network");
}

PoolLink SimgridPlatform::add_link(const std::string& name, double capacity) {
  sg::Link* link = stepcast::add_link(*pool_->get_iface(), name, capacity);
  return {.link = link->set_latency(0)->seal(), .capacity = capacity};
}

SimgridPlatform& SimgridPlatform::instance() {
  static SimgridPlatform* const platform = new SimgridPlatform;
  return *platform;
}

sg::Host* SimgridPlatform::host(std::uint32_t index) {
  while (hosts_.size() <= index)
    hosts_.push_back(
        add_host(*pool_->get_iface(), "gpu" + std::to_string(hosts_.size()), 1e9)->seal());
  return hosts_[index];
}

void SimgridPlatform::clear() {
  if (end_all_) end_all_();
  for (double* const clock : {&simgrid_old_clock, &simgrid_clock})
    if (clock != nullptr && *clock == sg::Engine::get_clock()) *clock = 0;
}

SharedTransfer SimgridPlatform::start(const Route& route, std::uint32_t from, std::uint32_t to,
                                      double bytes) {
  pool_->next_route = route;
  SharedTransfer transfer{.comm = sg::Comm::sendto_init()};
  transfer.comm->set_payload_size(static_cast<std::uint64_t>(std::clamp(bytes, 1.0, kEndless)));
  transfer.comm->set_source(host(from));
  transfer.comm->set_destination(host(to));  // This looks up the route and starts the transfer.
  transfer.action = &network_->get_started_action_set()->back();
  if (transfer.action->get_activity() != transfer.comm->get_impl())
    throw InternalError("SimGrid has started another transfer than it was asked for");
  transfer.action->set_remains(bytes);  // The payload cannot hold a fraction of a byte.
  return transfer;
}

void SimgridPlatform::end(std::span<SharedTransfer> transfers) {
  const double now = sg::Engine::get_clock();
  for (const SharedTransfer& transfer : transfers)
    network_->get_action_heap().update(transfer.action, now, ActionHeap::Type::normal);
  engine_.run_until(now);
}

}  // namespace stepcast
