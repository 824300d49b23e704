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

#include "sim/apps/choose/offers/catalog.h"
#include "sim/apps/choose/offers/fabric_choice.h"
#include "sim/apps/choose/search/search.h"
#include "sim/base/messages/audience.h"
#include "sim/base/messages/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario_reader.h"

namespace stepcast {

/// The limits that a training run has to meet.
struct RunLimits {
  std::optional<Seconds> deadline = {};
  std::optional<Dollars> budget = {};
  /// The required probability of meeting both the deadline and the budget.
  double confidence = 0.9;
  bool is_assumed = false;  ///< whether the deadline is a default, not set by the user

  bool any() const { return deadline || budget; }
  /// The reported ranges of duration and cost extend from the quantile low_probability() to the
  /// quantile high_probability(). A run counts as meeting the deadline and budget if the upper ends
  /// of its ranges meet them. Without a deadline or budget, the ranges are 90 % prediction
  /// intervals.
  double high_probability() const { return any() ? confidence : 0.95; }
  double low_probability() const { return std::min(1 - high_probability(), 0.1); }
};

/// The result of the search for the best parallelism plan on one cluster.
struct ClusterAnswer {
  std::string topology;  ///< the cluster's name or file path, as in Offer::topology
  std::int64_t num_gpus = 0;
  std::optional<Scenario> scenario{};  ///< the workload on this cluster, without a plan
  std::optional<FoundPlan> best{};     ///< the chosen plan, with its report
  std::string refused{};               ///< the reason why no plan was found
  std::string refused_for_buyer{};     ///< the same without flags, if `refused` has any
  /// The memory-saving settings that `best` needs in addition to `scenario`.
  std::vector<std::string> economies = {};
  std::vector<std::string> settings = {};  ///< further scenario overrides that the plan requires
  /// Describes where the plan came from if stepcast's search did not choose it, for example a
  /// captured training script. If this is not empty, `best` has no Plan.
  std::vector<Fact> origin = {};
  /// `owned_cost` is the cost per 10^12 tokens of owning the cluster, and `network_warnings` are
  /// warnings about its network. Both are set only if the user compares named topologies with
  /// different GPU models. `owned_cost` is 0 if it is not set or the server price is unknown.
  Dollars owned_cost = {};
  std::vector<Note> network_warnings = {};
  std::optional<Plan> own_plan = {};  ///< the plan that the user's scenario states
};

/// The key of the fact in ClusterAnswer::origin that says whether the answer is only an estimate,
/// because the script was not captured for its GPU generation or number of shards.
inline constexpr const char* kEstimatedKey = "estimated";
bool is_estimated(const ClusterAnswer& answer);

/// An alternative training run on the same offer that uses a larger global batch size.
struct LargerBatch {
  std::int64_t global_batch_size = 0, num_gpus = 0;
  Bill bill;
  bool meets_limits = false;
};

/// A suggested change to the user's configuration that would make the best choice cheaper.
struct Saving {
  std::string what;       ///< the change's name, such as "FP8"
  std::string flags;      ///< the command-line flags that apply the change
  std::string condition;  ///< what the user must verify before applying the change; may be empty
  Bill bill;
  std::string words = {};  ///< `flags` for a buyer, such as "fp8 precision" or "4 x RTX 4090"
  /// Whether the user must edit a captured training script. If so, `flags` describes that edit.
  bool edits_script = false;
};

struct PricedPlan {
  std::size_t offer = 0;   ///< index into OfferComparison::offers
  std::size_t answer = 0;  ///< index into OfferComparison::answers
  Bill bill{};             ///< the run's duration and cost at the expected step time
  /// The optimistic and pessimistic estimates of the run's duration and cost. They are the
  /// quantiles RunLimits::low_probability() and high_probability().
  Bill low{}, high{};
  double chance = 1;  ///< probability of meeting deadline and budget
  /// `lateness` is duration / deadline, and `overspending` is cost / budget, both for the
  /// pessimistic estimate `high`. A value above 1 means that the limit is missed.
  double lateness = 0, overspending = 0;
  /// The safety margin for uncertain speed, ln(pessimistic cost / expected cost). The pessimistic
  /// cost assumes the 75th percentile of the duration, or the 90th for a GPU with few measured
  /// runs. It includes risk_allowance(), since a plan that runs out of memory needs a slower one.
  double speed_uncertainty = 0;
  /// The largest GPU count that the offer allows. It is set only on the best PricedPlan of each
  /// offer.
  std::int64_t max_gpus = 0;
  /// An alternative run with a larger global batch. It is set only if the larger batch makes the
  /// run clearly shorter.
  std::optional<LargerBatch> larger_batch{};
  std::string refused{};            ///< why the offer can't serve this run
  std::string refused_for_buyer{};  ///< the same without flags, if `refused` has any
  bool on_front = false;            ///< Pareto-optimal: no other plan is faster and cheaper
  bool tied = false;  ///< whether this plan is statistically tied with the best-ranked plan
  /// Whether this plan's expected cost is lower than that of the best-ranked plan, and it ranks
  /// lower only because of the margin for uncertainty.
  bool may_be_cheaper = false;
  /// The break-even price per GPU hour: below it, this plan would beat all other offers at their
  /// current prices. It is nullopt if the plan would lose even at a price of zero.
  std::optional<DollarsPerHour> even_at{};
  /// Compares owning the GPUs with one rental offer. Owning is cheaper than that offer's best plan
  /// if the GPUs are in use for more than the fraction `pays_above` of all hours. A value above 1
  /// means that owning is never cheaper. `against_rent` lists the best rental offer first.
  struct AgainstRent {
    std::size_t offer = 0;
    double pays_above = 0;
  };
  std::vector<AgainstRent> against_rent{};
  /// The offer is a purchase, and the user has not stated the machines' utilization (share_in_use).
  bool lacks_utilization = false;

  bool meets_limits() const { return refused.empty() && lateness <= 1 && overspending <= 1; }
};

/// A catalog cluster that is omitted from a comparison, either entirely or above some GPU count.
struct LeftOut {
  enum class Reason : std::uint8_t {
    /// More GPUs of this cluster might have been the best choice, but no provider rents out that
    /// many.
    kTooFewRented,
    /// The cluster cannot be the best choice. This was shown by a lower bound on its step time, by
    /// a better offer for the same GPU, or by the result of its plan search.
    kCannotWin,
    kNotRented,  ///< No provider rents out this cluster; only its GPU model has a price.
  };
  std::string topology, gpu;
  Reason reason{};
  std::int64_t rented_up_to = 0;
};

/// The parts of a comparison's output that depend on the kind of workload. The defaults suit a
/// model described by a scenario; captured scripts and RL workloads override them.
struct WorkloadNotes {
  /// `evidence` is a sentence that states what the prediction intervals are based on, and `trial`
  /// explains how to do a trial run. Both are empty if the intervals come from measured training
  /// steps, as usual.
  std::string evidence = {};
  Phrase trial = {};
  /// The number of nodes that the report suggests renting for a trial with `stepcast probe`.
  std::int64_t trial_nodes = 2;
  /// The end of the sentence that asks to time the choice. It names the script, if there is one.
  Phrase how_to_time = {".", "."};
  bool has_fixed_batch = true;  ///< false if the global batch grows with the GPU count
};

struct OfferComparison {
  RunSettings run;
  std::optional<Dollars> value_per_day;  ///< how much the user would pay to finish one day earlier
  std::vector<Offer> offers;
  std::vector<ClusterAnswer> answers;
  /// The choices, each an offer with a GPU count and a parallelism plan, from best to worst.
  /// Choices that miss the deadline or budget, and choices that cannot run, come last.
  std::vector<PricedPlan> plans;
  RunLimits limits = {};
  /// Whether stepcast searched for the best GPU counts instead of taking them from the user. If so,
  /// `plans` holds only a selection of the counts that were tried.
  bool sizes_are_searched = false;
  std::vector<Note> warnings = {};  ///< warnings about the user's input
  /// A comparison of the networks of those offered clusters whose GPU model and GPU count match the
  /// best choice. It is set only if these networks differ.
  std::optional<FabricComparison> fabrics = {};

  /// Suggested ways to lower the cost. Suggestions without a Saving::condition come first, and
  /// larger savings precede smaller ones.
  std::vector<Saving> savings = {};

  std::vector<LeftOut> left_out = {};  ///< the omitted catalog clusters, sorted by LeftOut::reason

  WorkloadNotes workload = {};

  /// Returns the best-ranked entry of `plans`, even if it misses the deadline or budget. Returns
  /// null if no offer can run the workload.
  const PricedPlan* first() const {
    return !plans.empty() && plans.front().refused.empty() ? &plans.front() : nullptr;
  }
};

struct OfferQuestion {
  std::string scenario;       ///< name of a shipped scenario, or a path
  std::vector<Offer> offers;  ///< the offers that the user has specified
  /// The clusters to choose from if `offers` is empty. If the user gave offers, these clusters are
  /// only used to suggest a cheaper machine. The listings must outlive the comparison.
  std::span<const Listing> catalog = {};
  /// `fp16_topologies` lists the topologies whose GPUs lack bf16. They use `fp16_scenario`, a
  /// variant of `scenario` with defaults that suit them, such as fp16 precision.
  std::vector<std::string> fp16_topologies = {};
  std::string fp16_scenario = {};
  std::vector<std::int64_t> gpus = {};  ///< GPU counts to try; empty: the scenario's
  bool searches_sizes = false;          ///< The GPU counts are searched, and `gpus` is ignored.
  bool keeps_topology = false;          ///< The only offer is for the scenario's own cluster.
  /// Whether the user specified topologies instead of offers. If so, their cost of ownership is
  /// compared too.
  bool names_topologies = false;
  /// Whether a safe plan is preferred to a slightly faster one. That is off for networks, whose
  /// differences can be as small.
  bool avoids_risk = false;
  /// Whether only the default answer is shown, so that the advice which it omits need not be
  /// priced.
  bool is_brief = false;
  RunLimits limits = {};
  std::optional<double> tokens = {};  ///< tokens to train on; default: the scenario's
  /// How much the user would pay to finish one day earlier.
  std::optional<Dollars> value_per_day = {};
  /// A callback that returns the options for the parallelism plan search of a scenario. The options
  /// `goal`, `top` and `within` are ignored: on a given set of GPUs, the fastest plan is the
  /// cheapest.
  std::function<SearchOptions(const Scenario& question)> options_for = {};
  /// The fraction by which the recommended network may be slower than the fastest one. See the
  /// `within` parameter of compare_fabrics() for the default.
  std::optional<double> fabric_margin = {};
  /// An optional callback that loads the scenario for `gpus` GPUs of `cluster`. Set it if the
  /// scenario cannot be loaded from `scenario` and the cluster's name alone.
  std::function<OpenScenario(const std::string& cluster, std::int64_t gpus)> load = {};
  /// Progress callback, called with the cluster's name before its plan search.
  std::function<void(const std::string& cluster)> now = {};
  /// Progress callback, called with a description of a cluster's best choice as soon as the search
  /// over GPU counts has found it.
  std::function<void(const std::string& choice)> found = {};

  bool uses_fp16_on(const std::string& topology) const {
    return std::ranges::count(fp16_topologies, topology) > 0;
  }
};

/// Finds the best parallelism plan for the scenario's model on the cluster of each offer, and ranks
/// the offers by ranking_key(). Throws Error(kInput) if the scenario is invalid or the number of
/// tokens is not given. An error that affects only one cluster or offer is stored in that result's
/// `refused` field instead.
OfferComparison compare_offers(const OfferQuestion& question, const Library& library);

/// Returns a comparison for `question` in which no offer has been priced yet. `run` has the
/// scenario's run settings.
OfferComparison empty_comparison(const OfferQuestion& question, const RunSettings& run);

/// Returns the scenario's run settings. `question.tokens`, if set, overrides the token count.
/// Throws Error(kInput) if no number of tokens or samples is specified.
RunSettings run_of(const OfferQuestion& question, const Library& library);

/// The minimum speedup for which a larger batch or GPU count is considered. The value is a tuning
/// choice.
inline constexpr double kClearSpeedup = 1.15;

/// Wraps a plan and its prediction in the result type of the plan search.
FoundPlan found_plan(const Plan& plan, Report report);

/// Converts a cluster's search result to an input of compare_fabrics().
FabricCandidate fabric_candidate(const ClusterAnswer& answer);

/// Sorts `comparison.plans`, and fills in the fields that are derived from their bills,
/// such as ties and break-even prices.
void rank_by_money(OfferComparison& comparison);

}  // namespace stepcast
