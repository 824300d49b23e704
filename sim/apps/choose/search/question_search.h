// Searches for the best plan of one "question", which is a scenario with a fixed GPU count.
// search.cpp combines and ranks the results of several such searches.
#pragma once

#include <chrono>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/apps/choose/search/candidates.h"
#include "sim/apps/choose/search/plan_timer.h"
#include "sim/apps/choose/search/search.h"

namespace stepcast {

/// A wall-clock timer for the time limit of a plan search (SearchOptions::time_limit). It starts
/// when it is constructed.
class Deadline {
 public:
  explicit Deadline(std::optional<double> seconds) : seconds_(seconds) {}
  double elapsed() const {
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - start_).count();
  }
  bool has_passed(double share = 1) const { return seconds_ && elapsed() > share * *seconds_; }

 private:
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
  std::optional<double> seconds_;
};

/// The peak memory of a plan that was lowered.
struct PlanMemory {
  StageMemory fullest;  ///< the pipeline stage with the highest peak
  /// The highest fraction of GPU memory that any stage uses, including cached blocks.
  double occupied_share = 0;
  bool never_fits = false;  ///< It does not fit even without a safety margin.
  std::int64_t work = 0;    ///< the ops of its programs

  bool fits(double memory_limit) const {
    return !never_fits && (occupied_share <= memory_limit || memory_limit >= kDoesNotFitFrom);
  }
};
/// The memory of the plans that searches of one scenario have lowered, keyed by to_text(Plan).
using KnownMemory = std::map<std::string, PlanMemory>;

class QuestionSearch {
 public:
  /// Prepares the search for the best parallelism plan of the scenario `question`. `index` is
  /// stored in each result (FoundPlan::question) to identify that scenario. Keeps references to
  /// `question` and `deadline`. Throws Error(kInfeasible) if the cluster has too few GPUs.
  QuestionSearch(const Scenario& question, std::size_t index, SearchOptions options,
                 const Deadline& deadline);

  /// Runs the plan search; call it only once. The result has all simulated plans, unsorted, and the
  /// plan counts. It also records whether the search finished within its time limit (`complete`),
  /// and whether every plan was simulated or pruned by a lower bound (`is_exact`).
  ///
  /// `known` spares the search from lowering a plan again that did not fit in an earlier search of
  /// this scenario. It changes no result.
  SearchResult run(KnownMemory known = {});
  const KnownMemory& known_memory() const { return known_memory_; }
  double memory_limit() const { return memory_limit_; }  ///< as a fraction of GPU memory
  /// Returns the smallest memory requirement of any plan that run() examined, as a fraction of GPU
  /// memory.
  double least_memory_share() const { return least_memory_; }
  /// Evaluates the plan that the scenario itself specifies. Unlike searched plans, it may use all
  /// usable GPU memory, without a safety margin.
  OwnPlan try_own_plan();
  /// Builds the programs of `plan` with verification, which the search skips for its candidates.
  void verify_programs(const Plan& plan);

 private:
  static constexpr double kInfinity = std::numeric_limits<double>::infinity();
  /// The work budgets of the simulations, in the units that question_search.cpp explains.
  static constexpr std::int64_t kThoroughSimulation = 400'000, kMaxSimulationWork = 2'500'000;
  /// The search has a quick cost estimate for each plan before it simulates the plan. Once the
  /// kThoroughSimulation budget is spent, it simulates only plans whose estimate is within a margin
  /// of the best result. The margin is kErrorOfEstimates times the relative difference between the
  /// best plan's estimate and its simulated cost, but at most kMaxEstimateSlack.
  static constexpr double kErrorOfEstimates = 0.25, kMaxEstimateSlack = 0.02;
  /// A plan's estimate of memory is usually below its simulated peak by about this fraction of
  /// the GPU's capacity.
  static constexpr double kMemoryBoundGap = 0.02;
  /// A plan that is within this fraction of the best counts as near it.
  static constexpr double kLeastGainNearBest = 0.01;
  /// The number of additional plans to try if the time limit or work budget runs out before any
  /// plan has fit in memory.
  static constexpr int kLastTries = 5;

  /// A copy of the scenario that uses a specific number of GPUs on each node, with its own
  /// simulator and lower bounds.
  struct Placed {
    Placed(Scenario placed, const SearchOptions& options)
        : scenario(std::move(placed)),
          timer(scenario, options.mix_detail),
          bounds(scenario, options.shared_passes) {}
    Scenario scenario;
    PlanTimer timer;
    PlanBounds bounds;
  };
  /// The outcome of trying one plan. `found` is the simulation result, and is set only if the plan
  /// fits in memory and is not SearchResult::unrivaled.
  struct Trial {
    PlanMemory memory;
    std::optional<FoundPlan> found = {};
  };

  Placed& placed(const Plan& plan);
  std::int64_t work() const;
  bool has_spent(std::int64_t budget, std::int64_t since = 0) const;
  double limit(double within) const;
  double queue_limit() const { return limit(std::max(options_.within, options_.caution_within())); }
  void reject_for_memory(const Candidate& candidate, double memory_share);
  Candidate candidate_of(const Plan& plan, const PlanBound& bound, std::size_t order);
  double bound_plan(const Plan& plan);
  void bound_shortlist();
  std::optional<double> bound_family(const PlanFamily& family);
  bool is_deferred(const PlanFamily& family) const;
  void try_offload();
  void bound_families();
  bool cannot_gain(const Candidate& candidate);
  /// Returns whether `figure` is clearly worse than SearchOptions::to_beat.
  bool loses(double figure) const {
    return figure > options_.to_beat.value_or(kInfinity) * (1 + kMaxEstimateSlack);
  }
  double highest_promising_estimate();
  bool has_enough(double estimate, std::size_t trials, std::int64_t begin);
  bool sharpen(Candidate& candidate);
  void simulate_candidates();
  bool exceeds_short_budget(std::int64_t work) const;
  bool is_unrivaled(std::int64_t work_of_trial) const;
  Trial run_trial(const Plan& plan, double memory_limit);
  void simulate(const Candidate& candidate);
  void retry_with_more_recomputed(const Candidate& candidate);

  // question_refinement.cpp defines these phases.
  void try_variant(const Plan& plan);
  bool advance(std::optional<Candidate> candidate);
  bool promises_gain(const Plan& plan);
  void try_switches();
  std::optional<double> least_excess(const Plan& plan);
  void try_neighbors();
  void try_even_stages();
  void try_near_best(bool must_be_safe, const PlanSpace::PlanTest& suits);
  void try_cautious_plans();
  void try_without_headroom();

  const Scenario& question_;
  const std::size_t index_;
  const SearchOptions options_;
  const Deadline& deadline_;
  const double memory_limit_;
  const PlanSpace space_;
  std::map<std::pair<std::int64_t, bool>, std::unique_ptr<Placed>> placed_;
  CandidateQueue queue_;
  std::vector<Candidate> crowded_;  // plans that may fit, but not with the headroom
  SearchResult result_;
  std::set<std::string> tried_;
  KnownMemory known_memory_;
  std::optional<std::size_t> best_;  // index of the best plan so far in result_.plans
  double least_memory_ = std::numeric_limits<double>::infinity();
  // The lowest ratio seen so far of the expected step time (corrected with measured runs) to the
  // simulated step time.
  double least_correction_ = std::numeric_limits<double>::infinity();
  // The search effort so far, measured as the number of ops generated. It excludes the effort for
  // lower bounds (PlanBounds::work()).
  std::int64_t work_ = 0;
  std::int64_t work_of_best_ = 0;  // of lowering and simulating the best plan
};

}  // namespace stepcast
