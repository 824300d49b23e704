#include "sim/network/server_queue.h"

#include <algorithm>

#include "sim/network/collective_flows.h"
#include "sim/network/flow_solver.h"
#include "sim/network/server_loads.h"

namespace stepcast {
namespace {

/// The numbers of warm-up steps and of measured steps for each worker.
constexpr int kFirstSteps = 8, kSteps = 24;

/// A worker's push to or pull from the parameter servers. It is modeled as one network flow between
/// all of the worker's GPUs and all servers.
struct QueueWay {
  std::vector<std::uint32_t> path;
  double bytes = 0;
  double latency = 0;
  double alone = 0;  ///< seconds without contention, including latency
};

/// Returns the links' capacities, less what ECMP collisions cost while all workers use them.
std::vector<double> queue_capacities(const Fabric& fabric, const NetworkProfile& profile,
                                     const ServerQueue& queue) {
  std::vector<double> capacities = effective_capacities(fabric, profile);
  if (!fabric.has_hashed_cables()) return capacities;
  std::vector<std::uint32_t> gpus;
  for (const auto& worker : queue.workers) gpus.insert(gpus.end(), worker.begin(), worker.end());
  GroupGeometry all(fabric, gpus, false);
  all.find_servers(fabric, {.apart = queue.shares.apart});
  CollisionModel(fabric).scale_capacities(all, all.servers()->links, capacities);
  return capacities;
}

class Workers {
 public:
  Workers(const Fabric& fabric, const NetworkProfile& profile, const ServerQueue& queue)
      : fabric_(fabric),
        profile_(profile),
        queue_(queue),
        capacities_(queue_capacities(fabric, profile, queue)),
        solver_(make_quick_solver()) {
    for (const std::vector<std::uint32_t>& gpus : queue.workers)
      workers_.push_back({.there = way(gpus, false), .back = way(gpus, true)});
  }

  ServerPace run() {
    solver_->reset(capacities_);
    const auto count = static_cast<double>(workers_.size());
    for (std::size_t w = 0; w < workers_.size(); ++w) {
      const Worker& worker = workers_[w];
      const double cycle = queue_.step.value() + worker.there.alone + worker.back.alone;
      solver_->at(cycle * static_cast<double>(w) / count, [this, w] { begin_step(w); });
    }
    solver_->run();
    ServerPace pace;
    double exchanges = 0, missed = 0, steps = 0;
    for (const Worker& worker : workers_) {
      const double cycle = (worker.last - worker.first) / kSteps;
      exchanges += cycle - queue_.step.value();
      pace.updates_per_s += 1 / cycle;
      missed += static_cast<double>(worker.missed);
      steps += kSteps;
    }
    pace.exchange = Seconds(std::max(0.0, exchanges / count));
    pace.staleness = missed / steps;
    return pace;
  }

 private:
  struct Worker {
    QueueWay there, back;
    int steps = 0;               ///< number of completed steps
    double first = 0, last = 0;  ///< start and end time of the measured steps
    /// The number of updates by all workers when this worker last exchanged weights with the
    /// servers.
    std::int64_t seen = 0;
    std::int64_t missed = 0;  ///< total of other workers' updates during the measured steps
  };

  QueueWay way(const std::vector<std::uint32_t>& gpus, bool back) const {
    PartLoads loads(fabric_);
    const auto servers = static_cast<std::uint32_t>(queue_.shares.apart.size());
    const auto first = static_cast<std::uint32_t>(fabric_.num_gpus()) - servers;
    Seconds latency{};
    for (const std::uint32_t gpu : gpus)
      for (std::uint32_t s = 0; s < servers; ++s) {
        const double part = queue_.shares.apart[s];
        latency = std::max(
            latency, back ? loads.add(first + s, gpu, part) : loads.add(gpu, first + s, part));
      }
    const PartLoads::Unit unit = loads.in_units();
    QueueWay result;
    result.bytes = static_cast<double>(queue_.size.value()) * unit.unit;
    append_path(unit.links, result.path);
    result.latency = (profile_.p2p_latency_inter + profile_.nic_latency + latency).value();
    result.alone = result.latency + static_cast<double>(queue_.size.value()) *
                                        std::max(loads.busiest(false) / profile_.intra_efficiency,
                                                 loads.busiest(true) / profile_.inter_efficiency);
    return result;
  }

  /// Returns whether all workers have finished their measured steps. Faster workers continue until
  /// then, so that the servers stay loaded throughout the measurement.
  bool all_done() const {
    return std::ranges::all_of(
        workers_, [](const Worker& worker) { return worker.steps >= kFirstSteps + kSteps; });
  }

  void begin_step(std::size_t w) {
    solver_->at(solver_->now() + queue_.step.value() + workers_[w].there.latency, [this, w] {
      const QueueWay& there = workers_[w].there;
      solver_->start(there.path, there.bytes, 0, [this, w] { take(w); });
    });
  }

  /// Records that worker `w` has finished pushing an update to the parameter servers, and starts
  /// its pull of the weights.
  void take(std::size_t w) {
    Worker& worker = workers_[w];
    ++updates_;
    const std::int64_t missed = updates_ - worker.seen - 1;
    worker.seen = updates_;
    if (worker.steps >= kFirstSteps && worker.steps < kFirstSteps + kSteps) worker.missed += missed;
    solver_->at(solver_->now() + worker.back.latency, [this, w] {
      const QueueWay& back = workers_[w].back;
      solver_->start(back.path, back.bytes, 0, [this, w] { end_step(w); });
    });
  }

  void end_step(std::size_t w) {
    Worker& worker = workers_[w];
    ++worker.steps;
    if (worker.steps == kFirstSteps) worker.first = solver_->now();
    if (worker.steps == kFirstSteps + kSteps) worker.last = solver_->now();
    if (!all_done()) begin_step(w);
  }

  const Fabric& fabric_;
  const NetworkProfile& profile_;
  const ServerQueue& queue_;
  std::vector<double> capacities_;
  std::unique_ptr<FlowSolver> solver_;
  std::vector<Worker> workers_;
  std::int64_t updates_ = 0;
};

}  // namespace

ServerPace find_server_pace(const Fabric& fabric, const NetworkProfile& profile,
                            const ServerQueue& queue) {
  return Workers(fabric, profile, queue).run();
}

}  // namespace stepcast
