// The solver of `--fidelity message`, which SimGrid's engine drives (message_solver.h).
#include <algorithm>
#include <exception>
#include <map>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "sim/base/error.h"
#include "sim/network/simgrid/back_end.h"
#include "sim/network/simgrid/simgrid_platform.h"

// This header needs s4u.hpp.
#include <simgrid/kernel/Timer.hpp>

namespace stepcast {
namespace {

/// SimGrid holds communications and timers of this solver only during run(). Its timers have no
/// order within a date, so calls wait in a queue here, and one timer is set for the earliest.
class SimgridMessages final : public MessageSolver {
 public:
  SimgridMessages() {
    // Unlike the completion signals, this signal is the same in all versions of SimGrid.
    simgrid::s4u::Engine::on_time_advance_cb([this](double) {
      if (running_) collect_finished();
    });
  }

  void reset(std::span<const double> capacities) override {
    for (std::size_t i = 0; i < capacities.size(); ++i) {
      if (i == links_.size()) {
        links_.push_back(platform_.add_link("cable" + std::to_string(i), capacities[i]));
        hops_.push_back(links_.back().link->get_impl());
      }
      links_[i].set_capacity(capacities[i]);
    }
    calls_.clear();
    timers_.clear();
    now_ = 0;
    num_flows_ = 0;
  }

  double now() const override { return now_; }
  std::uint64_t num_flows() const override { return num_flows_; }

  void start(std::span<const std::uint32_t> path, double bytes, double rate_bound,
             Callback done) override {
    send({.path = path, .bytes = bytes, .rate_bound = rate_bound}, std::move(done));
  }

  void send(const Message& message, Callback done) override {
    if (!running_)
      return at(now_, [this, later = message, done,
                       path = std::vector(message.path.begin(), message.path.end())]() mutable {
        later.path = path;
        send(later, done);
      });
    ++num_flows_;
    if (message.bytes == 0 || message.path.empty())
      return at(now_ + (message.rate_bound > 0 ? message.bytes / message.rate_bound : 0),
                std::move(done));
    route_.clear();
    for (const std::uint32_t link : message.path) route_.push_back(hops_[link]);
    const SharedTransfer transfer =
        platform_.start(route_, message.from, message.to, message.bytes);
    if (message.rate_bound > 0) transfer.action->set_bound(message.rate_bound);
    if (message.weight != 1) transfer.action->set_sharing_penalty(1 / message.weight);
    active_.emplace(transfer.action, Communication{transfer.comm, num_flows_, std::move(done)});
  }

  void at(double date, Callback callback) override {
    calls_.emplace(std::max(date, now_), std::move(callback));
  }

  TimerId add_timer(Callback callback) override {
    timers_.push_back({std::move(callback), calls_.end()});
    return static_cast<TimerId>(timers_.size() - 1);
  }

  void set_timer(TimerId id, double date) override {
    if (timers_[id].pending != calls_.end()) calls_.erase(timers_[id].pending);
    timers_[id].pending = calls_.emplace(std::max(date, now_), [this, id] {
      timers_[id].pending = calls_.end();
      timers_[id].callback();
    });
  }

  void run() override {
    platform_.clear();
    origin_ = simgrid::s4u::Engine::get_clock() - now_;
    running_ = true;
    wake_at(origin_ + now_);
    platform_.run();
    running_ = false;
    finished_.clear();
    if (failure_) std::rethrow_exception(std::exchange(failure_, nullptr));
    if (!active_.empty()) throw InternalError("SimGrid has stopped before its last communication");
  }

 private:
  using Alarm = simgrid::kernel::timer::Timer;
  using Calls = std::multimap<double, Callback>;  // Calls of one date keep their order.
  struct Communication {
    simgrid::s4u::CommPtr comm;
    std::uint64_t number = 0;
    Callback done;
  };
  struct RankTimer {
    Callback callback;
    Calls::iterator pending;
  };
  /// Dates that are closer than this, in seconds, differ only by rounding.
  static constexpr double kSameDate = 1e-12;

  /// SimGrid still uses a finished communication, so it is kept until the clock advances again.
  void collect_finished() {
    finished_.clear();
    for (const auto& action : platform_.finished_actions())
      if (auto entry = active_.extract(&action)) finished_.push_back(std::move(entry.mapped()));
    std::ranges::sort(finished_, {}, &Communication::number);
    if (!finished_.empty()) wake_at(0);
  }

  void wake_at(double date) {
    if (alarm_ != nullptr) alarm_->remove();
    alarm_ = Alarm::set(std::max(date, simgrid::s4u::Engine::get_clock()), [this] {
      alarm_ = nullptr;
      // An exception must not pass through SimGrid. The active communications then finish without
      // their callbacks, which leaves the engine empty.
      try {
        if (!failure_) call_due();
      } catch (...) {
        failure_ = std::current_exception();
      }
    });
  }

  void call_due() {
    const double clock = simgrid::s4u::Engine::get_clock();
    now_ = std::max(now_, clock - origin_);
    for (const Communication& communication : finished_) communication.done();
    while (!calls_.empty() && origin_ + calls_.begin()->first <= clock + kSameDate) {
      const auto call = calls_.extract(calls_.begin());
      now_ = std::max(now_, call.key());
      call.mapped()();
    }
    if (!calls_.empty()) wake_at(origin_ + calls_.begin()->first);
  }

  SimgridPlatform& platform_ = SimgridPlatform::instance();
  std::vector<PoolLink> links_;
  SimgridPlatform::Route hops_;  // by link
  SimgridPlatform::Route route_;
  std::unordered_map<const simgrid::kernel::resource::Action*, Communication> active_;
  std::vector<Communication> finished_;
  Calls calls_;
  std::vector<RankTimer> timers_;
  Alarm* alarm_ = nullptr;
  double origin_ = 0;  // SimGrid's clock at time zero of this simulation
  double now_ = 0;
  std::uint64_t num_flows_ = 0;
  bool running_ = false;
  std::exception_ptr failure_;
};

}  // namespace
}  // namespace stepcast

stepcast::MessageSolver* stepcast_new_simgrid_message_solver() {
  return new stepcast::SimgridMessages;
}
