// Chooses among cluster offers by cost and duration. Each cluster gets its own plan search with the
// same model, batch and tokens, because one common plan would favor the cluster it was tuned for.
// Step time does not depend on price, so offers with the same topology share a search.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/offers/catalog.h"
#include "sim/offers/fabric_choice.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/search/search.h"

namespace stepcast {

/// The limits that a training run has to meet.
struct RunLimits {
  std::optional<Seconds> deadline = {};
  std::optional<Dollars> budget = {};
  double confidence = 0.9;  ///< the probability with which the run must meet both
  bool is_assumed = false;  ///< The user did not state the deadline.

  bool any() const { return deadline || budget; }
  /// Returns whether there is a budget but no stated deadline. The choice with the lowest product
  /// of duration and cost then wins.
  bool ranks_by_time() const { return budget && (!deadline || is_assumed); }
  /// Return the probabilities at which the ranges of time and cost end. A choice meets the limits
  /// if its ranges do. Without limits, the ranges are the 90 % intervals of predictions.
  double high_probability() const { return any() ? confidence : 0.95; }
  double low_probability() const { return std::min(1 - high_probability(), 0.1); }
};

/// The result of the search for the best parallelism plan on one cluster.
struct ClusterAnswer {
  std::string topology;  ///< the cluster's name or path in the offers
  std::int64_t num_gpus = 0;
  std::optional<Scenario> scenario{};  ///< the workload on this cluster, without a plan
  std::optional<FoundPlan> best{};     ///< the fastest plan, with its report
  std::string refused{};               ///< why there is no plan
  /// The memory-saving settings that `best` needs in addition to `scenario`.
  std::vector<std::string> economies = {};
  std::vector<std::string> settings = {};  ///< further overrides that belong to the plan
  /// The source of a plan that stepcast did not choose, such as a captured script's. If this is
  /// set, the JSON output has the plan as text.
  std::vector<Fact> origin = {};
  /// The cost of ownership per 10^12 tokens, and the warnings about the network, if the user has
  /// named topologies with different GPUs. The cost is 0 otherwise, or without a server price.
  Dollars owned_cost = {};
  std::vector<Note> network_warnings = {};
};

/// The run that a larger global batch would allow under the same offer.
struct LargerBatch {
  std::int64_t global_batch_size = 0, num_gpus = 0;
  Bill bill;
  bool meets_limits = false;
};

/// A change to the question that would make the first choice cheaper.
struct Saving {
  std::string what;       ///< the change's name, such as "FP8"
  std::string flags;      ///< the command-line flags that apply the change
  std::string condition;  ///< what the user has to check; may be empty
  Bill bill;
  std::string choice = {};    ///< such as "4 x RTX 4090", if the change is another cluster
  bool edits_script = false;  ///< The change is to a captured script, and `flags` describes it.
};

struct PricedPlan {
  std::size_t offer = 0;                  ///< index into OfferComparison::offers
  std::size_t answer = 0;                 ///< index into OfferComparison::answers
  Bill bill{};                            ///< the run's duration and cost at the expected step time
  Bill low{}, high{};                     ///< the ends of the range (RunLimits)
  double chance = 1;                      ///< the probability of meeting the limits
  double lateness = 0, overspending = 0;  ///< the ratios of time and money to their limits
  /// The logarithm of the factor by which the cost at the upper quartile of the duration exceeds
  /// the expected cost. For a GPU with few measured runs, the upper decile counts.
  double speed_uncertainty = 0;
  /// The offer's largest GPU count. It is set only on the best choice of each offer.
  std::int64_t max_gpus = 0;
  std::optional<LargerBatch> larger_batch{};  ///< set if the batch size limits this choice
  std::string refused{};                      ///< why the offer can't serve this run
  bool on_front = false;  ///< Pareto-optimal: no other plan is faster and cheaper
  bool tied = false;      ///< statistically tied with the first
  /// The expected cost beats the first choice's, but the ranking's margin for uncertainty reverses
  /// that.
  bool may_be_cheaper = false;
  /// The price per GPU hour below which this offer wins against the other prices; nullopt if
  /// it would lose even at a price of zero.
  std::optional<DollarsPerHour> even_at{};
  /// Compares owning GPUs with one rental offer. `pays_above` is the utilization (fraction of all
  /// hours in use) above which owning is cheaper than that offer's cheapest plan; above 1, owning
  /// never is. Lists of these have the cheapest offer first.
  struct AgainstRent {
    std::size_t offer = 0;
    double pays_above = 0;
  };
  std::vector<AgainstRent> against_rent{};
  /// The offer is a purchase, and the user has not stated the machines' utilization (share_in_use).
  bool lacks_utilization = false;

  bool meets_limits() const { return refused.empty() && lateness <= 1 && overspending <= 1; }
};

/// A cluster of the catalog that a comparison does not show, or not in every size.
struct LeftOut {
  enum class Reason : std::uint8_t {
    kTooFewRented,  ///< More GPUs than providers rent out together might have won.
    kCannotWin,     ///< A bound, a better offer of its GPU, or its search has ruled it out.
    kNotRented,     ///< Providers do not rent it out; it only has the price of its GPU.
  };
  std::string topology, gpu;
  Reason reason{};
  std::int64_t rented_up_to = 0;
};

/// The workload-specific texts of a comparison. The defaults are for a model and plan from a
/// scenario, as opposed to a captured script or RL.
struct WorkloadNotes {
  /// Sentences on the basis of the intervals, and on how to run a trial. They are empty if the
  /// usual evidence from measured training steps applies.
  std::string evidence = {}, trial = {};
  std::int64_t trial_nodes = 2;  ///< the nodes that `stepcast probe` can use
  std::string how_to_time = "; --launch prints its script.";
  bool has_fixed_batch = true;  ///< Otherwise, the batch grows with the GPUs.
};

struct OfferComparison {
  RunSettings run;
  std::optional<Dollars> value_per_day;  ///< the user's value of finishing one day earlier
  std::vector<Offer> offers;
  std::vector<ClusterAnswer> answers;
  /// The best choice is first. Those that miss the limits and the rejected ones are last.
  std::vector<PricedPlan> plans;
  RunLimits limits = {};
  bool sizes_are_searched = false;  ///< `plans` then holds only the GPU counts that matter.
  std::vector<Note> warnings = {};  ///< about the inputs of the question
  /// The comparison of networks for the best choice's GPUs, if the offers have several.
  std::optional<FabricComparison> fabrics = {};

  std::vector<Saving> savings = {};  ///< those without a condition first, then the largest

  std::vector<LeftOut> left_out = {};  ///< in the order of their reasons

  WorkloadNotes workload = {};

  /// Returns the best choice, which may miss the limits, or null if no offer can serve the run.
  const PricedPlan* first() const {
    return !plans.empty() && plans.front().refused.empty() ? &plans.front() : nullptr;
  }
};

/// Returns the purchase price of the nodes that `plan` needs, including spares, if its GPUs are
/// owned; 0 if they are rented.
Dollars capital_of(const OfferComparison& comparison, const PricedPlan& plan);

struct OfferQuestion {
  std::string scenario;       ///< name of a shipped scenario, or a path
  std::vector<Offer> offers;  ///< those that the user has named
  /// If `offers` is empty, the choice is among these clusters. Otherwise they are only used to
  /// suggest a cheaper machine. The listings must outlive the comparison.
  std::span<const Listing> catalog = {};
  /// The topologies whose GPUs lack bf16, and the scenario with their defaults, such as fp16.
  std::vector<std::string> fp16_topologies = {};
  std::string fp16_scenario = {};
  std::vector<std::int64_t> gpus = {};  ///< GPU counts to try; empty: the scenario's
  bool searches_sizes = false;          ///< The GPU counts are searched, and `gpus` is ignored.
  bool keeps_topology = false;          ///< The only offer is for the scenario's own cluster.
  bool names_topologies = false;        ///< `offers` are topologies, which the user might also buy.
  RunLimits limits = {};
  std::optional<double> tokens = {};          ///< tokens to train on; default: the scenario's
  std::optional<Dollars> value_per_day = {};  ///< value of finishing one day earlier
  /// A callback that returns the options for the parallelism plan search of a scenario. The options
  /// `goal`, `top` and `within` are ignored: on a given set of GPUs, the fastest plan is the
  /// cheapest.
  std::function<SearchOptions(const Scenario& question)> options_for = {};
  std::optional<double> fabric_margin = {};  ///< see FabricComparison::chosen
  /// Loads the scenario on a cluster, where `scenario` and the cluster's name do not suffice.
  std::function<OpenScenario(const std::string& cluster, std::int64_t gpus)> load = {};
  /// Progress callback, called with the cluster's name before its plan search.
  std::function<void(const std::string& cluster)> now = {};
  /// Called with a cluster's best choice in words, as soon as a search of GPU counts has found it.
  std::function<void(const std::string& choice)> found = {};

  bool uses_fp16_on(const std::string& topology) const {
    return std::ranges::count(fp16_topologies, topology) > 0;
  }
};

/// For a described model, finds the best parallelism plan on the cluster of each offer, and ranks
/// the offers (ranking_key()). Throws Error(kInput) if the scenario is invalid or the number of
/// tokens is not given. An error that affects only one cluster or offer is stored in that result's
/// `refused` field instead.
OfferComparison compare_offers(const OfferQuestion& question, const Library& library);

/// Returns a comparison for `question` in which no offer has been priced yet. `run` has the
/// scenario's run settings.
OfferComparison empty_comparison(const OfferQuestion& question, const RunSettings& run);

/// Returns the scenario's run settings, with `question.tokens` if that is set. Throws Error(kInput)
/// if the run has no length.
RunSettings run_of(const OfferQuestion& question, const Library& library);

/// A larger batch or GPU count is pursued only if it is this many times as fast; a tuning choice.
inline constexpr double kClearSpeedup = 1.15;

/// Wraps a plan and its prediction in the result type of the plan search.
FoundPlan found_plan(const Plan& plan, Report report);

/// Returns an answer as a candidate for compare_fabrics().
FabricCandidate fabric_candidate(const ClusterAnswer& answer);

/// Sorts `comparison.plans`, and fills in the fields that are derived from their bills,
/// such as ties and break-even prices.
void rank_by_money(OfferComparison& comparison);

}  // namespace stepcast
