// The event loop for transfers that share links. It tracks each transfer's remaining bytes, its end
// time at the current rate, and pending callbacks. Bandwidth sharing is delegated to `Links`:
//
//   using Transfer = ...;                            // a transfer in flight
//   void reset(std::span<const double> capacities);  // no transfer is in flight
//   Transfer start(std::span<const std::uint32_t> path, double rate_bound);  // <= 0: no bound
//   void share();                                    // computes the rates of all transfers
//   double rate(const Transfer& transfer) const;     // bytes per second, as of the last share()
//   void end(std::vector<Transfer>& transfers);
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/error.h"
#include "sim/network/flow_solver.h"

namespace stepcast {

template <typename Links>
class FlowClock final : public FlowSolver {
 public:
  void reset(std::span<const double> capacities) override;
  double now() const override { return now_; }
  void start(std::span<const std::uint32_t> path, double bytes, double rate_bound,
             Callback done) override;
  void at(double date, Callback callback) override;
  void run() override;
  std::uint64_t num_flows() const override { return num_flows_; }

 private:
  /// Transfers whose end times differ by less than this many seconds end together, because the
  /// difference is rounding error.
  static constexpr double kInstant = 1e-12;
  /// Transfer sizes are rounded to multiples of this many bytes, so that sizes that differ only by
  /// rounding error become equal.
  static constexpr double kLeastBytes = 1.0 / (1 << 20);

  static double whole(double bytes) {
    return std::max(1.0, std::floor(bytes / kLeastBytes + 0.5)) * kLeastBytes;
  }

  /// A transfer in flight.
  struct Flow {
    typename Links::Transfer transfer;
    Callback done;
    std::uint64_t order = 0;
    double left = 0;   ///< bytes that remained at time `since`
    double since = 0;  ///< time of the last rate change
    double rate = 0;
    double end = 0;  ///< finish time at the current rate
  };
  struct Due {
    double date = 0;
    std::uint64_t order = 0;
    Callback callback;
    bool operator>(const Due& other) const {
      return date != other.date ? date > other.date : order > other.order;
    }
  };

  void enqueue(double date, std::uint64_t order, Callback&& callback);
  void share();
  void end_flows();
  void call_due();

  Links links_;
  std::size_t num_links_ = 0;  ///< number of links in the current simulation
  std::vector<Flow> flows_;
  bool shares_changed_ = false;  // a transfer has started or ended since share()
  double next_end_ = 0;          ///< earliest finish time of any flow, as of share()
  std::vector<typename Links::Transfer> ended_;
  std::vector<Due> due_;  ///< heap of pending callbacks, earliest first
  double now_ = 0;
  std::uint64_t next_order_ = 0;
  std::uint64_t num_flows_ = 0;
};

template <typename Links>
void FlowClock<Links>::reset(std::span<const double> capacities) {
  for (double capacity : capacities)
    STEPCAST_CHECK(std::isfinite(capacity) && capacity > 0, "link capacity must be positive");
  for (Flow& flow : flows_) flow.end = 0;  // an exception may have left flows in flight
  end_flows();
  due_.clear();
  links_.reset(capacities);
  num_links_ = capacities.size();
  next_end_ = std::numeric_limits<double>::infinity();
  now_ = 0;
  next_order_ = 0;
  num_flows_ = 0;
}

template <typename Links>
void FlowClock<Links>::start(std::span<const std::uint32_t> path, double bytes, double rate_bound,
                             Callback done) {
  STEPCAST_CHECK(std::isfinite(bytes) && bytes >= 0, "bytes of a transfer must be finite");
  STEPCAST_CHECK(std::isfinite(rate_bound), "a rate bound must be finite");
  for (std::uint32_t link : path)
    STEPCAST_CHECK(link < num_links_,
                   "link " + std::to_string(link) + " is not in this simulation");
  ++num_flows_;
  const std::uint64_t order = next_order_++;
  if (bytes == 0 || (path.empty() && rate_bound <= 0)) {
    enqueue(now_, order, std::move(done));
    return;
  }
  flows_.push_back({.transfer = links_.start(path, rate_bound),
                    .done = std::move(done),
                    .order = order,
                    .left = whole(bytes),
                    .since = now_});
  shares_changed_ = true;
}

template <typename Links>
void FlowClock<Links>::at(double date, Callback callback) {
  STEPCAST_CHECK(std::isfinite(date), "a date must be finite");
  enqueue(std::max(date, now_), next_order_++, std::move(callback));
}

template <typename Links>
void FlowClock<Links>::enqueue(double date, std::uint64_t order, Callback&& callback) {
  due_.push_back({.date = date, .order = order, .callback = std::move(callback)});
  std::push_heap(due_.begin(), due_.end(), std::greater<>());
}

/// Recomputes the rate and finish time of every transfer. Updates a transfer's progress only when
/// its rate changes, so that rounding errors do not accumulate over unrelated events.
template <typename Links>
void FlowClock<Links>::share() {
  links_.share();
  shares_changed_ = false;
  next_end_ = std::numeric_limits<double>::infinity();
  for (Flow& flow : flows_) {
    if (const double rate = links_.rate(flow.transfer); rate != flow.rate) {
      flow.left = std::max(0.0, flow.left - flow.rate * (now_ - flow.since));
      flow.since = now_;
      flow.rate = rate;
      flow.end = now_ + flow.left / rate;
    }
    next_end_ = std::min(next_end_, flow.end);
  }
}

/// Ends the transfers whose finish time has been reached. Their callbacks go through the event
/// queue, so transfers that end together are reported in the order in which they started.
template <typename Links>
void FlowClock<Links>::end_flows() {
  const auto still_under_way = [this](const Flow& flow) { return flow.end > now_ + kInstant; };
  const auto ended = std::partition(flows_.begin(), flows_.end(), still_under_way);
  if (ended == flows_.end()) return;
  for (auto flow = ended; flow != flows_.end(); ++flow) {
    enqueue(now_, flow->order, std::move(flow->done));
    ended_.push_back(std::move(flow->transfer));
  }
  flows_.erase(ended, flows_.end());
  links_.end(ended_);
  ended_.clear();
  shares_changed_ = true;
}

template <typename Links>
void FlowClock<Links>::call_due() {
  const std::uint64_t newest = next_order_;
  while (!due_.empty() && due_.front().date <= now_ && due_.front().order < newest) {
    std::pop_heap(due_.begin(), due_.end(), std::greater<>());
    const Callback callback = std::move(due_.back().callback);
    due_.pop_back();
    callback();
  }
}

template <typename Links>
void FlowClock<Links>::run() {
  while (!flows_.empty() || !due_.empty()) {
    if (shares_changed_) share();
    now_ = due_.empty() ? next_end_ : std::min(next_end_, due_.front().date);
    STEPCAST_CHECK(std::isfinite(now_), "the network simulation stands still");
    if (next_end_ <= now_ + kInstant) end_flows();
    call_due();
  }
}

}  // namespace stepcast
