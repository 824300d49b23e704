// The state of a network design search: all candidate designs, their prices and their simulations.
#pragma once

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "sim/design/design_search.h"
#include "sim/design/design_site.h"

namespace stepcast {

/// A candidate network, with its results once it has been simulated.
struct DesignTrial {
  std::optional<NetworkDesign> design;  ///< nothing for the topology's own fabric
  Dollars price{};
  /// The cost of ownership at an ideal network's step time; 0 without a server price.
  Dollars ideal_cost{};
  Dollars cost{};                          ///< the cost of ownership at the simulated step time
  std::vector<JobStep> steps{};            ///< each job's step; empty until simulated
  std::vector<std::size_t> tried_plans{};  ///< by job: how many of its plans have been tried
  /// The fraction by which the mean step is longer than on an ideal network. It is an estimate
  /// until the trial is simulated.
  double delay = 0;
  /// Set if so few ranks are equivalent on this network that its simulation exceeds the budget.
  bool is_too_irregular = false;

  bool is_simulated() const { return !steps.empty(); }
  /// Returns the cost of simulating all jobs once more, in the work units of JobTimer.
  double work() const {
    double sum = 0;
    for (const JobStep& step : steps) sum += step.work;
    return sum;
  }
};

/// Prices and simulates the candidate networks. The constructor's arguments must outlive it.
class DesignTrials {
 public:
  /// Searches the plans on an ideal network, and prices all designs.
  DesignTrials(const DesignQuestion& question, const DesignSite& site, const SwitchOffers& offers,
               const Library& library);

  /// Returns all trials. The first is the topology's own fabric, unless own_refused() gives a
  /// reason why that fabric was rejected.
  std::deque<DesignTrial>& all() { return trials_; }
  const std::string& own_refused() const { return own_refused_; }
  std::int64_t num_nodes() const { return nodes_; }
  std::int64_t searched_networks() const { return searched_networks_; }
  double work() const;
  bool has_left_plans() const { return std::ranges::any_of(timers_, &JobTimer::has_left_plans); }
  double work_of_first_search() const { return work_of_first_search_; }

  /// Simulates each job with the plans that the trial has not tried, and keeps the fastest. Then
  /// updates the estimated delays of the other trials. Each simulation may cost `max_work`.
  void simulate(DesignTrial& trial, double max_work);
  bool has_untried_plans(const DesignTrial& trial) const;
  /// Searches the plans of all jobs on the trial's network.
  void search_plans(const DesignTrial& trial, double effort);
  /// Returns the factor by which a failed uplink lengthens the mean step, or nothing if the network
  /// has no redundant uplink.
  std::optional<double> failed_uplink(const DesignTrial& trial, double max_work);

  std::string topology_text(const DesignTrial& trial) const;
  /// Returns a simulated trial for compare_fabrics().
  FabricCandidate candidate(const DesignTrial& trial) const;

 private:
  void plan_on_ideal_network(const SwitchOffer& offer);
  void add_own_fabric();
  void add_design(NetworkDesign design);
  FabricCandidate candidate_on(Topology topology, const std::vector<JobStep>& steps) const;
  Report mean_report(const std::vector<JobStep>& steps) const;
  void update_estimates();
  void tell(const std::string& work) const;

  const DesignQuestion& question_;
  const DesignSite& site_;
  const Library& library_;
  std::vector<JobTimer> timers_;
  std::vector<JobStep> ideal_;
  std::vector<double> weights_;  ///< each job's share of the steps
  std::int64_t nodes_ = 0, searched_networks_ = 0;
  double work_of_first_search_ = 0;
  std::deque<DesignTrial> trials_;
  std::string own_refused_;
};

/// The name of the topology's own fabric in results.
std::string own_fabric_label(const Topology& topology);

}  // namespace stepcast
