// Times one job on many networks, with the plans that searches on a few of them have found.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"
#include "sim/program/job.h"
#include "sim/search/bounds/shared_passes.h"
#include "sim/search/search.h"

namespace stepcast {

/// A job's step on one network.
struct JobStep {
  std::size_t plan = 0;  ///< an index among the plans of the JobTimer
  /// The overrides that give the job's scenario its GPUs and this plan, as --set takes them.
  std::vector<std::string> settings;
  std::shared_ptr<const Scenario> scenario;
  Report report;
  std::size_t simulated_ranks = 0;  ///< the number of ranks after equivalent ones are merged
  double work = 0;                  ///< the cost of the simulation, in the work units of JobTimer
};

/// Searches plans for one job, and simulates them on topologies that are given as JSON text. It
/// counts the cost of this as "work", of which one unit is roughly one CPU second. Work is
/// estimated from the size of each simulation, not measured, so results do not depend on the
/// machine.
class JobTimer {
 public:
  using OptionsFor = std::function<SearchOptions(const Scenario&)>;

  /// `library` must outlive the timer.
  JobTimer(std::string scenario, std::int64_t num_gpus, OptionsFor options_for,
           const Library& library);

  /// Searches the fastest plan on `topology`, with `effort` times the asked effort, and adds it to
  /// the known plans.
  ClusterAnswer search(const std::string& topology, double effort);
  std::size_t num_plans() const { return plans_.size(); }

  /// Predicts a step with a known plan. Returns nothing if the ranks differ so much on this network
  /// that the simulation would take more than `max_work`.
  std::optional<JobStep> time(const std::string& topology, std::size_t plan, double max_work);
  /// Returns the simulated time of `step` with one failed uplink of the first leaf. If that would
  /// take more than `max_work`, every leaf loses one, which keeps the ranks equivalent. Returns
  /// nothing if the network has no uplink to spare.
  std::optional<Seconds> time_with_failed_uplink(const JobStep& step, double max_work);

  double work() const { return work_; }
  /// Returns whether a search has skipped plans that its lower bounds did not rule out.
  bool has_left_plans() const { return has_left_plans_; }

 private:
  struct KnownPlan {
    std::vector<std::string> settings;
    /// A plan's programs and peak memory do not depend on the network, so they are computed once,
    /// in its first simulation.
    std::optional<Job> job{};
    Report memory{};
  };

  std::optional<JobStep> simulate(Scenario scenario, std::size_t plan, double max_work);

  std::string scenario_;
  std::int64_t num_gpus_;
  OptionsFor options_for_;
  const Library& library_;
  std::unique_ptr<SharedPasses> passes_ = std::make_unique<SharedPasses>();
  std::vector<KnownPlan> plans_;
  double work_ = 0;
  bool has_left_plans_ = false;
};

}  // namespace stepcast
