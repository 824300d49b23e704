// Finds the fastest parallelism plan for each combination of cluster and GPU count, and caches the
// results.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

class ClusterPlans {
 public:
  /// The state of the plan search for one cluster and GPU count.
  struct Visit {
    std::size_t answer = 0;     ///< index of the search result in `answers_`
    bool is_searched = false;   ///< whether the full plan search has run
    bool lacks_memory = false;  ///< whether valid plans exist but none fits in memory
    /// The number of best plans from earlier searches (`winners_`) that screen() has already
    /// simulated for this cluster and GPU count.
    std::size_t num_screened = 0;
  };
  using Visits = std::map<std::int64_t, Visit>;  ///< keyed by GPU count

  /// How thoroughly plans are searched. kQuick uses a reduced work budget (least_effort()) and does
  /// not verify the per-rank programs of the best plan. kRough also
  /// times samples of unequal length with MixDetail::kCoarse, so the caller must time every plan
  /// that it reports.
  enum class Depth : std::uint8_t { kFull, kQuick, kRough };

  /// Keeps references to its arguments, and appends search results to `answers`. `shared` is an
  /// optional cache of generated programs. It must be null if changed() will be called, because the
  /// cached programs are valid only for the unmodified scenario.
  ClusterPlans(const OfferQuestion& question, const Library& library,
               std::vector<ClusterAnswer>& answers, Depth depth = Depth::kFull,
               SharedPasses* shared = nullptr)
      : question_(question), library_(library), answers_(answers), depth_(depth), shared_(shared) {}

  /// Loads the scenario for `gpus` GPUs of `topology` without searching its plans, and returns the
  /// index of its ClusterAnswer.
  std::size_t load(const std::string& topology, std::int64_t gpus) {
    return visit(topology, gpus).answer;
  }
  /// Runs the full plan search for `gpus` GPUs of `topology`, or reuses an earlier one, and returns
  /// the index of its ClusterAnswer. If `gpus` is 0, uses the scenario's GPU count. Errors in the
  /// user's input are thrown; errors specific to this cluster are stored in ClusterAnswer::refused.
  ///
  /// Unless the depth is kFull, the search is shorter if screening has found a plan for this count,
  /// or if the count `is_unlikely` to win.
  std::size_t search(const std::string& topology, std::int64_t gpus, bool is_unlikely = false);
  /// Like search(), but only for a plan whose simulated step is shorter than `to_beat`. The count
  /// stays unsearched if there is none.
  void search_below(const std::string& topology, std::int64_t gpus, Seconds to_beat);
  /// Makes screen() try `plan` too, and search() start from it. It has won at another GPU count.
  void add_winner(const Plan& plan);
  /// Makes search() start from `plan`, which has won on another cluster, unless the depth is kFull.
  void add_seed(const Plan& plan) { seeds_.push_back(plan); }
  /// Like search(), but much faster, because it simulates only the best plans of earlier searches.
  /// The ClusterAnswer retains the best plan found by any call.
  std::size_t screen(const std::string& topology, std::int64_t gpus);
  /// Evaluates the best plan of `known` on `gpus` GPUs after applying the scenario overrides
  /// `changes`. Falls back to a full plan search if that plan cannot run. Returns the result
  /// without caching it.
  ClusterAnswer changed(const ClusterAnswer& known, std::int64_t gpus,
                        std::vector<std::string> changes);

  /// Returns a lower bound on the step time on `gpus` GPUs of `topology` (plan_floor()). If `gpus`
  /// is nullopt, returns a lower bound on the GPU-seconds per step instead (kernel_floor()).
  /// Returns 0 if the scenario is not supported on that cluster.
  Seconds floor(const std::string& topology, std::optional<std::int64_t> gpus) const;

  const Visits& visits(const std::string& topology) { return visits_[topology]; }
  /// Returns the number of ops that all searches so far have generated or simulated, divided by the
  /// user's factor on the search budget (SearchOptions::effort).
  double work() const { return work_; }
  /// Returns whether all searches so far were exhaustive: every plan was either simulated or pruned
  /// by a lower bound.
  bool is_exact() const { return is_exact_; }

 private:
  Visit& visit(const std::string& topology, std::int64_t gpus);
  ClusterAnswer loaded(const std::string& scenario, const std::string& topology,
                       std::int64_t gpus) const;
  /// Searches the plans in `shortlist`, or all plans if it is empty. Updates `answer` if a plan
  /// beats its current best. Returns whether any plan is valid, even if it does not fit in memory.
  bool improve(ClusterAnswer& answer, std::vector<Plan> shortlist, bool is_short = false,
               std::optional<Seconds> to_beat = {});
  SearchOptions options_for(const Scenario& scenario) const;

  const OfferQuestion& question_;
  const Library& library_;
  std::vector<ClusterAnswer>& answers_;
  Depth depth_;
  SharedPasses* shared_;
  std::map<std::string, Visits> visits_;
  std::vector<Plan> winners_, seeds_;
  double work_ = 0;
  bool is_exact_ = true;
};

}  // namespace stepcast
