// The search of one scenario on one number of GPUs. search.cpp combines and ranks the results.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/search/candidates.h"
#include "sim/search/plan_timer.h"
#include "sim/search/search.h"

namespace stepcast {

/// Measures SearchOptions::time_limit from its construction.
class Deadline {
 public:
  explicit Deadline(std::optional<double> seconds) : seconds_(seconds) {}
  double elapsed() const {
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - start_).count();
  }
  bool has_passed() const { return seconds_ && elapsed() > *seconds_; }

 private:
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
  std::optional<double> seconds_;
};

class QuestionSearch {
 public:
  /// Keeps references to `question` and `deadline`. `index` becomes FoundPlan::question. Throws
  /// Error(kInfeasible) if the cluster has too few GPUs.
  QuestionSearch(const Scenario& question, std::size_t index, SearchOptions options,
                 const Deadline& deadline);

  /// Searches once. The result has the counts, the flags of completeness and, unsorted, every plan
  /// that was simulated.
  SearchResult run();
  /// Simulates the best of `plans`, which a search of a similar cluster found, within the budget.
  std::vector<FoundPlan> time_again(std::vector<FoundPlan> plans);
  /// Returns the lowest fraction of GPU memory that run() has seen any plan need.
  double least_memory_share() const { return least_memory_; }
  bool uses_one_route_draw() const { return result_.uses_one_route_draw; }
  /// Evaluates the question's own plan, without headroom.
  OwnPlan try_own_plan();
  /// Sets found.report, unless the search has already.
  void add_report(FoundPlan& found);

 private:
  /// The question on the GPUs that some of its plans are placed on. `bounds` refers to `scenario`.
  struct Placed {
    explicit Placed(Scenario placed)
        : scenario(std::move(placed)), timer(scenario), bounds(scenario) {}
    Scenario scenario;
    PlanTimer timer;
    PlanBounds bounds;
  };
  /// The outcome of lowering a plan and, if it fits, simulating it.
  struct Trial {
    StageMemory fullest;
    std::optional<FoundPlan> found;
  };

  Placed& placed(const Plan& plan);
  std::int64_t work() const;
  bool has_spent(std::int64_t budget, std::int64_t since = 0) const;
  double limit() const;
  Candidate candidate_of(const Plan& plan, const PlanBound& bound, std::size_t order);
  std::optional<double> bound_family(const PlanFamily& family);
  void bound_families();
  void simulate_candidates();
  void try_switches();
  Trial run_trial(const Plan& plan, double memory_limit);
  void simulate(const Candidate& candidate);
  void retry_with_more_recomputed(const Candidate& candidate);

  const Scenario& question_;
  const std::size_t index_;
  const SearchOptions options_;
  const Deadline& deadline_;
  const double memory_limit_;
  const PlanSpace space_;
  std::map<std::int64_t, std::unique_ptr<Placed>> placed_;  // by the GPUs used per node
  CandidateQueue queue_;
  SearchResult result_;
  std::set<std::string> tried_;
  std::optional<std::size_t> best_;  // index into result_.plans
  double least_memory_;
  std::int64_t work_ = 0;  // besides that of the bounds
};

}  // namespace stepcast
