// Finds the best plan for each cluster and GPU count of a comparison, and remembers the results.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast {

class ClusterPlans {
 public:
  /// What has been done for one cluster and GPU count.
  struct Visit {
    std::size_t answer = 0;        ///< an index into the answers
    bool is_searched = false;      ///< If false, at most screen() has run.
    bool lacks_memory = false;     ///< The search found plans, but none that fits.
    std::size_t num_screened = 0;  ///< the number of winners_ that screen() has tried here
  };
  using Visits = std::map<std::int64_t, Visit>;  ///< keyed by GPU count

  /// How thoroughly plans are searched. A quick search uses a reduced work budget (least_effort.h),
  /// and leaves it to the caller to verify the winner's programs.
  enum class Depth : std::uint8_t { kFull, kQuick };

  /// Keeps references to its arguments, and appends its results to `answers`. `shared` may be null.
  /// It must be null if changed() is used, because its programs belong to the unchanged job.
  ClusterPlans(const OfferQuestion& question, const Library& library,
               std::vector<ClusterAnswer>& answers, Depth depth = Depth::kFull,
               SharedPasses* shared = nullptr)
      : question_(question), library_(library), answers_(answers), depth_(depth), shared_(shared) {}

  /// Loads the scenario for `gpus` GPUs of `topology` without searching its plans, and returns the
  /// index of its ClusterAnswer.
  std::size_t load(const std::string& topology, std::int64_t gpus) {
    return visit(topology, gpus).answer;
  }
  /// Runs the full plan search, unless it has run already, and returns the index of its answer. If
  /// `gpus` is 0, the scenario's count is used. Errors in the user's input are thrown, whereas
  /// those specific to this cluster are stored in the answer.
  std::size_t search(const std::string& topology, std::int64_t gpus);
  /// Like search(), but simulates only the plans that won earlier searches, which is many times as
  /// fast. The ClusterAnswer keeps the best plan of all calls.
  std::size_t screen(const std::string& topology, std::int64_t gpus);
  /// Tries the plan of `known` on `gpus` GPUs with the overrides `changes`, and searches if it
  /// cannot run. The answer is not stored.
  ClusterAnswer changed(const ClusterAnswer& known, std::int64_t gpus,
                        std::vector<std::string> changes);

  /// Returns a lower bound on the job's step time on `gpus` GPUs of `topology` (plan_floor()) or,
  /// without `gpus`, on its GPU-seconds per step (kernel_floor()). Returns 0 if the job cannot be
  /// loaded there.
  Seconds floor(const std::string& topology, std::optional<std::int64_t> gpus) const;

  const Visits& visits(const std::string& topology) { return visits_[topology]; }
  /// Returns the work of all searches so far, divided by the effort that the question asks for.
  double work() const { return work_; }
  /// Returns whether all searches so far were exact (SearchResult::is_exact).
  bool is_exact() const { return is_exact_; }

 private:
  Visit& visit(const std::string& topology, std::int64_t gpus);
  ClusterAnswer loaded(const std::string& scenario, const std::string& topology,
                       std::int64_t gpus) const;
  /// Searches `shortlist`, or all plans if it is empty, and stores a better plan in `answer`.
  /// Returns whether any plan can run, ignoring memory.
  bool improve(ClusterAnswer& answer, std::vector<Plan> shortlist);
  SearchOptions options_for(const Scenario& scenario) const;
  void add_winner(const Plan& plan);

  const OfferQuestion& question_;
  const Library& library_;
  std::vector<ClusterAnswer>& answers_;
  Depth depth_;
  SharedPasses* shared_;
  std::map<std::string, Visits> visits_;
  std::vector<Plan> winners_;
  double work_ = 0;
  bool is_exact_ = true;
};

}  // namespace stepcast
