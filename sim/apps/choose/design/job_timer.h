// Predicts the step time of one job on many networks. Parallelism plans are searched on only a few
// of the networks, and reused on the others.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/apps/choose/search/search.h"
#include "sim/program/job.h"

namespace stepcast {

/// The predicted training step of one job on one candidate network.
struct JobStep {
  std::size_t plan = 0;  ///< an index into the plans that JobTimer::search() has found
  /// The overrides, in the syntax of --set, that apply the GPU count and this plan to the job's
  /// scenario.
  std::vector<std::string> settings;
  std::shared_ptr<const Scenario> scenario;
  Report report;
  std::size_t simulated_ranks = 0;  ///< the number of ranks after equivalent ones are merged
  double work = 0;                  ///< the simulation's estimated cost, in CPU seconds
};

/// Searches for parallelism plans for one job, and simulates them on topologies that are given as
/// JSON text. The cost of the searches and simulations is counted in "work" units of roughly one
/// CPU second. Work is estimated from the size of each simulation, not measured, so results do not
/// depend on the machine.
class JobTimer {
 public:
  using OptionsFor = std::function<SearchOptions(const Scenario&)>;

  /// `library` must outlive the timer.
  JobTimer(std::string scenario, std::int64_t num_gpus, OptionsFor options_for,
           const Library& library);

  /// Searches for the fastest plan on `topology`, and adds it to the known plans. `effort`
  /// multiplies the search effort that the user requested.
  ClusterAnswer search(const std::string& topology, double effort);
  std::size_t num_plans() const { return plans_.size(); }

  /// Predicts a step on `topology`. `plan` is an index into the plans that search() has found.
  /// Returns nullopt if the simulation would cost more than `max_work`. That happens if the
  /// simulator finds too few identically behaving ranks to merge.
  std::optional<JobStep> time(const std::string& topology, std::size_t plan, double max_work);
  /// Returns the simulated time of `step` when one uplink of the first leaf switch has failed. If
  /// that simulation would cost more than `max_work`, fails one uplink on every leaf instead, which
  /// preserves the symmetry between ranks and is cheaper to simulate. Returns nullopt if the
  /// network has no redundant uplink.
  std::optional<Seconds> time_with_failed_uplink(const JobStep& step, double max_work);

  double work() const { return work_; }
  /// Returns whether any call of search() may have missed the fastest plan, because it skipped
  /// plans that the lower bounds on the step time did not rule out.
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
