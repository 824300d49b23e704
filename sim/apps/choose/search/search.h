// Searches for the best parallelism plan. Plans are pruned by lower bounds, and the rest are
// simulated, the most promising first. If the search finishes within its work budget, the result
// equals that of an exhaustive search. Otherwise, heuristic estimates decide which plans are
// simulated. README.md describes the method and its limits.
//
//   const OpenScenario open = load_open_scenario("llama3-70b-256xh100", find_library());
//   const SearchResult result = search({open}, {});
//   std::puts(to_json(search_answer(result)).c_str());
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/search/bounds/plan_bounds.h"
#include "sim/apps/choose/search/caution.h"
#include "sim/apps/choose/search/economies.h"
#include "sim/apps/choose/search/plan_pattern.h"
#include "sim/apps/choose/search/plan_space.h"
#include "sim/plan/microbatches.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The quantity that a plan search minimizes for a fixed number of training tokens: time, GPU rent
/// or energy.
enum class Goal : std::uint8_t { kTime, kRent, kEnergy };
constexpr std::string_view name_of(Goal goal) {
  constexpr std::string_view kNames[] = {"time", "rent", "energy"};
  return kNames[static_cast<std::size_t>(goal)];
}

/// The error margin of a non-exhaustive search. A plan that the search missed is expected to beat
/// the search's result by less than this fraction. README.md has the measurement.
inline constexpr double kSearchMargin = 0.05;

/// How closely a search has to find the best plan.
enum class SearchAim : std::uint8_t {
  kBest,
  /// A plan within about 1 % of the best is as good, as in a comparison of clusters. Estimates
  /// decide from the start which plans are simulated, and seeds replace most starting points.
  kNearBest,
  kFirstFit,  ///< The search ends with the most promising plan that fits in memory.
};

/// What a recommendation avoids among the plans within kCautionWithin of the best (caution.h).
enum class Caution : std::uint8_t {
  kAmongListed,  ///< like kFull, but only among the plans within SearchOptions::within
  kMemory,       ///< a risk of running out of memory or of being slow (budgeted_figure())
  kFull,         ///< that risk, and then unmeasured options
};

struct SearchOptions {
  Goal goal = Goal::kTime;
  /// When minimizing rental cost (Goal::kRent): what the user would pay to finish one day earlier.
  Dollars value_per_day{};
  /// The search finds every plan whose objective is at most this fraction worse than the best
  /// plan's.
  double within = 0.05;
  std::size_t top = 10;  ///< number of plans that are reported in full
  PlanPattern pattern = {};
  OptionalSearchAxes techniques = {};
  /// If set, only the plans for which it returns true are tried.
  std::function<bool(const Plan&)> admits = {};
  /// If not empty, only these plans are tried, after adapting each to the scenario's GPU count and
  /// batch size.
  std::vector<Plan> shortlist = {};
  /// Plans that are good for this job on other GPUs. The search starts from their settings too.
  std::vector<Plan> seeds = {};
  /// The memory-saving settings that a fine-tuning search may enable. Those that also save time and
  /// leave the loss unchanged (Economy::is_harmless) are enabled whenever they apply. The others
  /// are enabled only to avoid sharding or offloading, or to fit in memory at all.
  std::vector<Economy> economies = {};
  /// The fraction of GPU memory that a plan must leave free as a safety margin. The search gives up
  /// the margin if no plan fits with it.
  double headroom = 0.05;
  /// A multiplier for the search's work budget. Once the budget is spent, plans are pruned by
  /// estimates instead of guaranteed lower bounds. Work is measured in generated or simulated ops,
  /// not in seconds, so the result does not depend on the machine.
  double effort = 1;
  SearchAim aim = SearchAim::kBest;
  /// Whether to verify the programs of the best plan, and to find the plans' warnings. A caller
  /// that predicts its plan afterwards can turn this off, because the prediction does both.
  bool verifies = true;
  /// Whether the caller needs the best plan's time. If not, a shortened search does not simulate a
  /// first plan whose simulation would spend the whole budget; see SearchResult::unrivaled.
  bool needs_time = true;
  /// How samples of unequal length are timed. With kCoarse, the caller must predict the best plan
  /// again before it reports a time.
  MixDetail mix_detail = MixDetail::kFull;
  /// If no plan fits in memory: whether to search again without the safety margin (`headroom`), and
  /// then with offloading.
  bool relaxes = true;
  /// Whether the result includes plans that are only slower variants of another listed plan.
  bool keeps_variants = false;
  bool exhaustive = false;  ///< simulate every plan that fits in memory
  /// Whether to also find the best plan that is backed by similar measured runs
  /// (SearchResult::supported), plans that use other techniques (SearchResult::alternatives), and
  /// one without headroom (SearchResult::riskier).
  bool finds_supported = false;
  std::optional<double> time_limit = {};  ///< wall-clock limit of the search, in seconds
  /// A progress callback. It is called while plans are enumerated, with `total` = 0, and then while
  /// they are simulated.
  std::function<void(std::size_t done, std::size_t total)> progress = {};
  /// A known value of the objective (per step) to improve on. Plans whose lower bound exceeds it
  /// are not simulated, nor with kNearBest those whose estimate does, so the result may contain no
  /// plan.
  std::optional<double> to_beat = {};
  /// An optional cache that speeds up searches for the same model on several clusters.
  SharedPasses* shared_passes = nullptr;
  Caution caution = Caution::kAmongListed;

  double caution_within() const {
    return caution == Caution::kAmongListed ? std::min(within, kCautionWithin) : kCautionWithin;
  }
  int unmeasured(const Plan& plan) const { return unmeasured_options(techniques.framework, plan); }
};

/// A plan that was simulated.
struct FoundPlan {
  std::size_t question = 0;  ///< its scenario, as an index into SearchResult::questions
  Plan plan;
  /// The value of the search objective: expected seconds, dollars or joules per step.
  double figure = 0;
  Seconds step_time, expected_step_time;
  /// The peak reserved memory as a fraction of GPU capacity, on the pipeline stage where it is
  /// highest.
  double memory_share = 0;
  PlanBound bound;
  std::size_t order = 0;  ///< index of the plan in enumeration order; breaks ties
  /// The plan's full prediction. `report`, `chance` and `tied` are set only for the best
  /// SearchOptions::top plans.
  std::optional<Report> report = {};
  double chance = 0;  ///< probability that it beats the top-ranked plan
  bool tied = false;  ///< statistically tied with the top-ranked plan
  double risk = 0;    ///< the chance of running out of memory

  bool is_safe() const { return risk < kSafeChance; }
  /// Chances are stated in steps of 5 %, so two unsafe plans must differ by half of that.
  bool is_riskier_than(const FoundPlan& other) const {
    return !is_safe() && (other.is_safe() || risk > other.risk + kSafeChance / 2);
  }
  double simulated_figure() const { return figure * (step_time / expected_step_time); }
  double cautious_figure() const { return figure * risk_allowance(risk); }
};

/// The result for the plan that the scenario file specifies, for comparison with the plans that the
/// search found.
struct OwnPlan {
  std::vector<Problem> refused = {};       ///< the reasons why the plan cannot run, if any
  std::optional<StageMemory> too_large{};  ///< memory use of a stage that does not fit, if any
  std::optional<FoundPlan> found = {};
};

struct SearchCounts {
  /// The number of plans examined, whether or not they fit in memory. It is the sum of the counts
  /// below.
  std::int64_t plans = 0;
  /// Plans that do not fit in GPU memory with the safety margin (SearchOptions::headroom). If a
  /// plan's weights alone do not fit, the framework's rules for its pipeline were not checked.
  std::int64_t too_large = 0;
  std::int64_t bounded = 0;  ///< plans pruned by their lower bound
  /// Plans skipped because a heuristic estimated them to be too poor to win.
  std::int64_t estimated = 0;
  std::int64_t simulated = 0;
  std::int64_t failed = 0;  ///< plans that stepcast cannot simulate
  std::int64_t left = 0;    ///< plans not simulated within the time limit
};

struct SearchResult {
  std::vector<Scenario> questions;  ///< the searched scenarios, one per number of GPUs
  /// For each scenario in `questions`, the memory-saving settings that the search enabled,
  /// formatted as --set arguments.
  std::vector<std::vector<std::string>> economies;
  Goal goal{};
  /// What the user would pay to finish one day earlier. A plan's cost includes this amount for each
  /// day that it runs.
  Dollars value_per_day{};
  double within = 0;
  OptionalSearchAxes techniques = {};
  SearchCounts counts;
  /// The recommended plan, followed by the near-best plans: those whose objective is worse than the
  /// best by at most the fraction `within`.
  std::vector<FoundPlan> plans;
  /// Without SearchOptions::needs_time: the plan that the search would have recommended whatever
  /// its time. It fits in memory but was not simulated, so `plans` is empty.
  std::optional<Plan> unrivaled;
  /// The best plan for each searched scenario in `questions` (one per number of GPUs); nullopt if
  /// no plan fits in memory.
  std::vector<std::optional<FoundPlan>> best_of_question;
  /// The number of near-best plans that are omitted from `plans` because they are slower variants
  /// of a listed plan.
  std::int64_t variants = 0;
  double headroom = 0;   ///< the lowest memory headroom that any scenario's search used
  bool is_exact = true;  ///< whether every plan was simulated or pruned by a lower bound
  /// True if plans were timed with one random sample of ECMP routes. predict() takes the median of
  /// several samples.
  bool uses_one_route_draw = false;
  std::optional<OwnPlan> own;  ///< result for the scenario's own plan, if it has one
  /// The best plan whose prediction is backed by similar measured runs (see is_supported()). It is
  /// set only if the recommended plan lacks such evidence.
  std::optional<FoundPlan> supported;
  /// A clearly better plan than those in `plans`, which leaves less than `headroom` free.
  std::optional<FoundPlan> riskier;
  /// Simulated plans whose objective is worse than the best plan's by more than the fraction
  /// `within`. Each is listed because no better plan uses its combination of parallelisms and
  /// memory-saving settings.
  std::vector<FoundPlan> alternatives;
  bool complete = true;  ///< false if the time limit was reached
  /// If `complete` is false, a lower bound on the objective of the plans that were not simulated,
  /// or 0 if no bound is known.
  double least_left = 0;
  /// The work spent, measured in generated or simulated ops (see SearchOptions::effort).
  std::int64_t work = 0;
  double seconds = 0;        ///< wall time of the search
  std::string failure = {};  ///< error of the first plan that failed
};

/// Finds the best parallelism plans for `questions`, which holds one scenario per number of GPUs.
/// Throws Error(kInfeasible), with the reasons, if no plan is feasible even ignoring memory;
/// Error(kInput) if the goal is rent and there are no prices. If no plan fits in memory, `plans` is
/// empty.
SearchResult search(const std::vector<OpenScenario>& questions, const SearchOptions& options);

/// Returns the path of a field that `scenario` uses but the search does not support, such as
/// "plan.sites", or null if there is none.
const char* unsearchable_field(const Scenario& scenario);

/// Returns the scenario `question` with some memory-saving settings of `options` enabled: those
/// that apply to it, also save time, and leave the loss unchanged (Economy::is_harmless).
Scenario with_harmless_economies(Scenario question, const SearchOptions& options);

/// A number of GPUs on which a workload fits in memory, and a plan with which it does.
struct SmallestFit {
  std::int64_t num_gpus = 0;
  Plan plan;
};
/// Finds a larger GPU count on which the scenario `question` fits in memory, and a plan for it. It
/// tries adding one to four nodes, then repeatedly doubling the GPU count, and returns the first
/// count that works. Returns nullopt if the cluster is too small or has several device types, or if
/// options.time_limit has passed.
std::optional<SmallestFit> smallest_fit(const Scenario& question, SearchOptions options);

/// Returns the smallest multiplier for SearchOptions::effort with which a search still finds a plan
/// within about kSearchMargin of the best plan. It is 1 for MoE models, whose search space is so
/// large that a shortened search missed the best plan by up to 11 %.
inline double least_effort(const Scenario& question) {
  return question.model.experts.are_used() ? 1 : 0.15;
}

}  // namespace stepcast
