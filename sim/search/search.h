// Searches for the best plan. Lower bounds prune plans, and the rest are simulated, the most
// promising first. Within a fixed amount of work the result equals that of an exhaustive search;
// beyond it, estimates choose the plans. README.md describes the method and its limits.
//
//   const OpenScenario open = load_open_scenario("llama3-70b-256xh100", find_library());
//   const SearchResult result = search({open}, {});
//   std::puts(search_json(result).c_str());
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"
#include "sim/search/bounds/plan_bounds.h"
#include "sim/search/economies.h"
#include "sim/search/plan_pattern.h"
#include "sim/search/plan_space.h"

namespace stepcast {

/// The quantity that a plan search minimizes for a fixed number of training tokens: time, GPU rent
/// or energy.
enum class Goal : std::uint8_t { kTime, kRent, kEnergy };
constexpr std::string_view name_of(Goal goal) {
  constexpr std::string_view kNames[] = {"time", "rent", "energy"};
  return kNames[static_cast<std::size_t>(goal)];
}

/// The margin that a non-exhaustive search reports: a plan that it missed is expected to be better
/// than its result by less than this fraction. README.md has the measurement.
inline constexpr double kSearchMargin = 0.05;

struct SearchOptions {
  Goal goal = Goal::kTime;
  Dollars value_per_day{};  ///< for Goal::kRent: value of finishing one day earlier
  double within = 0.05;     ///< all plans within this fraction of the best are found
  std::size_t top = 10;     ///< number of plans that are reported in full
  PlanPattern pattern = {};
  OptionalSearchAxes techniques = {};
  /// If not empty, only these plans are tried, each resized to the question's GPUs and batch.
  std::vector<Plan> shortlist = {};
  /// The memory-saving settings that a fine-tuning search may adopt: the harmless ones always, and
  /// the others to avoid sharding or offload.
  std::vector<Economy> economies = {};
  /// The fraction of GPU memory that a plan must leave free as a safety margin. The search gives up
  /// the margin if no plan fits with it.
  double headroom = 0.05;
  /// A factor on the search's work budget. Beyond the budget, plans are pruned by estimates instead
  /// of guaranteed lower bounds. Work is counted in ops, so the result does not depend on the
  /// machine.
  double effort = 1;
  bool verifies = true;  ///< checks the winner's programs; off if the caller predicts it again
  bool relaxes = true;   ///< If nothing fits, it tries again without headroom, and with offload.
  bool keeps_variants = false;   ///< also lists the plans that are slower variants of another
  bool exhaustive = false;       ///< simulate every plan that fits in memory
  bool finds_supported = false;  ///< fill SearchResult::supported and alternatives
  std::optional<double> time_limit = {};  ///< seconds
  /// A progress callback. It is called while plans are enumerated, with `total` = 0, and then while
  /// they are simulated.
  std::function<void(std::size_t done, std::size_t total)> progress = {};
  /// Plans whose bound on the goal exceeds this are not simulated, so the result may have no plan.
  std::optional<double> to_beat = {};
  SharedPasses* shared_passes = nullptr;  ///< speeds up the searches of one model on many clusters
};

/// A plan that was simulated.
struct FoundPlan {
  std::size_t question = 0;  ///< its scenario, as an index into SearchResult::questions
  Plan plan;
  double figure = 0;  ///< expected seconds, dollars or joules per step, depending on the goal
  Seconds step_time, expected_step_time;
  double memory_share = 0;  ///< reserved fraction of GPU memory on the fullest stage
  PlanBound bound;
  std::size_t order = 0;  ///< position among all plans by lower bound; breaks ties
  /// The plan's full prediction. `report`, `chance` and `tied` are set only for the best
  /// SearchOptions::top plans.
  std::optional<Report> report = {};
  double chance = 0;  ///< probability that it beats the top-ranked plan
  bool tied = false;  ///< statistically tied with the top-ranked plan
};

/// The result for the plan that the scenario file specifies, for comparison with the plans that the
/// search found.
struct OwnPlan {
  std::vector<Problem> refused = {};       ///< why it can't run
  std::optional<StageMemory> too_large{};  ///< the stage that does not fit
  std::optional<FoundPlan> found = {};
};

struct SearchCounts {
  std::int64_t plans = 0;      ///< feasible plans, ignoring memory; sum of the other counts
  std::int64_t too_large = 0;  ///< plans that do not fit in memory with the headroom
  std::int64_t bounded = 0;    ///< plans pruned by their lower bound
  std::int64_t estimated = 0;  ///< plans left out by their estimate
  std::int64_t simulated = 0;
  std::int64_t failed = 0;  ///< plans that stepcast cannot time
  std::int64_t left = 0;    ///< plans not simulated within the time limit
};

struct SearchResult {
  std::vector<Scenario> questions;  ///< the searched scenarios, one per number of GPUs
  /// The memory-saving settings that the search adopted for each scenario, as --set takes them.
  std::vector<std::vector<std::string>> economies;
  Goal goal{};
  Dollars value_per_day{};  ///< value of finishing one day earlier; counts in every plan's cost
  double within = 0;
  OptionalSearchAxes techniques = {};
  SearchCounts counts;
  std::vector<FoundPlan> plans;  ///< the recommended one, then all within `within` of the best
  /// The best plan for each searched scenario in `questions` (one per number of GPUs); nullopt if
  /// no plan fits in memory.
  std::vector<std::optional<FoundPlan>> best_of_question;
  std::int64_t variants = 0;  ///< plans within `within` that `plans` omits as slower variants
  double headroom = 0;        ///< the lowest memory headroom that any scenario's search used
  bool is_exact = true;       ///< whether every plan was bounded or simulated
  bool uses_one_route_draw = false;  ///< ECMP routes were sampled once, not as in predict()
  std::optional<OwnPlan> own;        ///< set if the scenario has a plan
  /// The best plan that measured runs support, if they do not support the winner (is_supported()).
  std::optional<FoundPlan> supported;
  /// Simulated plans that are more than `within` worse than the best. Each uses a combination of
  /// parallelisms and memory savings that no better plan uses.
  std::vector<FoundPlan> alternatives;
  bool complete = true;      ///< false if the time limit was reached
  double least_left = 0;     ///< if incomplete: lower bound of the remaining plans
  std::int64_t work = 0;     ///< the ops that were lowered or simulated (SearchOptions::effort)
  double seconds = 0;        ///< wall time of the search
  std::string failure = {};  ///< error of the first plan that failed
};

/// Finds the best parallelism plans for `questions`, which holds one scenario per number of GPUs.
/// Throws Error(kInfeasible), with the reasons, if no plan is feasible even ignoring memory;
/// Error(kInput) if the goal is rent and there are no prices. If no plan fits in memory, `plans` is
/// empty.
SearchResult search(const std::vector<OpenScenario>& questions, const SearchOptions& options);

/// Returns the field of `scenario` that keeps it from being searched, or null.
const char* unsearchable_field(const Scenario& scenario);

/// Returns `question` with each applicable memory-saving setting of `options` that also saves time
/// and leaves the loss unchanged (Economy::is_harmless).
Scenario with_harmless_economies(Scenario question, const SearchOptions& options);

/// A number of GPUs on which a workload fits in memory, and a plan with which it does.
struct SmallestFit {
  std::int64_t num_gpus = 0;
  Plan plan;
};
/// Returns the first number of GPUs above that of `question` on which a search finds a plan that
/// fits: it adds up to four nodes, then doubles. Returns nullopt if the cluster is too small or has
/// several kinds of devices, or when options.time_limit has passed.
std::optional<SmallestFit> smallest_fit(const Scenario& question, SearchOptions options);

}  // namespace stepcast
