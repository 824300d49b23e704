#include "sim/apps/choose/offers/size_search.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numeric>
#include <set>

#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/plan/rules/divisors.h"
#include "sim/predict/facts.h"

namespace stepcast {
namespace {

// The following constants are heuristics. They decide which GPU counts are tried, and do not affect
// any prediction.

/// A limit on the ops that all plan searches have generated or simulated so far
/// (ClusterPlans::work()). Beyond it, GPU counts that are unlikely to be the best choice get no
/// full plan search. They are evaluated only with the best plans of other GPU counts.
constexpr double kThoroughWork = 1.5e5;
/// The search starts at the GPU count that would meet the deadline at this MFU.
constexpr double kStartingMfu = 0.25, kStartingMfuOfMoe = 0.15;
/// Optimistic factors by which a full plan search might reduce the GPU time per step of a known
/// plan. kHopeOfSearch is the base factor. It is multiplied by the other two if more GPUs might
/// make full recomputation or offloading, respectively, unnecessary.
constexpr double kHopeOfSearch = 0.85, kHopeWithoutRecompute = 0.8, kHopeWithoutOffload = 0.4;

/// An optimistic estimate for fewer GPUs assumes that a known plan's idle time disappears. At least
/// this fraction of the plan's step time is assumed to remain.
constexpr double kMinBusyShare = 0.3;

/// Returns whether `gpus` is a data-parallel size that divides `batch`, times a power-of-two
/// model-parallel size. Efficiency varies smoothly across such GPU counts, and erratically across
/// other counts.
bool is_regular(std::int64_t gpus, std::int64_t batch) {
  return std::has_single_bit(static_cast<std::uint64_t>(gpus / std::gcd(gpus, batch)));
}

/// Returns the candidate GPU counts that `offer` allows. The result is never empty.
std::vector<std::int64_t> counts_of(const OfferComparison& comparison, const Offer& offer,
                                    const Topology& topology, std::int64_t batch) {
  const std::int64_t node = topology.node.installed_gpus();
  std::int64_t most = topology.num_gpus();
  // As in bill_of(), the spare of a job within one node is only as large as the job.
  if (const std::int64_t spares = comparison.run.spare_nodes; offer.max_gpus > 0)
    most = std::min(most, std::max(offer.max_gpus - node * spares,
                                   std::min(node, offer.max_gpus / (1 + spares))));
  std::vector<std::int64_t> counts = gpu_counts(node, std::max<std::int64_t>(most, 1), batch);
  // All GPUs on offer can be used, even if they do not fill their last node.
  if (offer.max_gpus > 0 && most % offer.rented_in == 0 && most > counts.back())
    counts.push_back(most);
  // Drop GPU counts below the smallest number that can be paid for: one node when buying, or the
  // provider's smallest billed group of GPUs when renting. A batch that this number does not divide
  // may need fewer.
  const std::int64_t least =
      std::gcd(offer.ownership ? node : billing_unit(offer, topology, 1), batch);
  if (counts.back() >= least)
    std::erase_if(counts, [&](std::int64_t gpus) { return gpus < least; });
  return counts;
}

/// Returns whether `key` still ranks ahead of `other` after being made worse by the fraction
/// kSearchMargin / 2. The penalty applies to its lateness if it misses the deadline, otherwise to
/// its overspending if it exceeds the budget, and otherwise to its objective.
bool wins_clearly(RankingKey key, const RankingKey& other) {
  constexpr double kHandicap = 1 + kSearchMargin / 2;
  if (key.lateness > 1)
    key.lateness *= kHandicap;
  else if (key.overspending > 1)
    key.overspending *= kHandicap;
  else
    key.objective *= kHandicap;
  return key < other;
}

/// Returns an optimistic estimate of the GPU time per step (GPU count * step time) that a full
/// search on `gpus` GPUs could reach, as a fraction of the GPU time of `known`.
double hope_for(std::int64_t gpus, const ClusterAnswer& known) {
  const FoundPlan& best = *known.best;
  if (gpus < known.num_gpus) {
    Seconds idle{};
    for (const Share& share : best.report->idle) idle += share.time;
    return kHopeOfSearch * std::max(1 - idle / best.step_time, kMinBusyShare);
  }
  const ReplicaPlan& replicas = best.plan.replicas;
  const bool offloads = replicas.offload != Offload::kNone || replicas.offload_activations;
  // More GPUs improve efficiency only by making memory-saving techniques unnecessary, so expect no
  // gain for a plan that uses none.
  if (!offloads && best.plan.recompute == Recompute::kNone && best.plan.dp == known.num_gpus &&
      best.plan.zero_stage <= 1)
    return 1;
  double factor = kHopeOfSearch;
  if (offloads) factor *= kHopeWithoutOffload;
  if (best.plan.recompute == Recompute::kFull) factor *= kHopeWithoutRecompute;
  return factor;
}

class SizeSearch {
 public:
  SizeSearch(const OfferComparison& comparison, std::size_t offer, ClusterPlans& clusters)
      : comparison_(comparison), terms_(comparison.offers[offer]), clusters_(clusters) {}

  SizeFindings run() {
    find_first_plan();
    screen_again();
    for (const Reach reach : {Reach::kRegular, Reach::kExpected, Reach::kHopeful, Reach::kExpected})
      refine(reach);
    const Choice best = best_choice();
    if (best.gpus == 0) return {.answer = failed_answer()};
    return {.answer = visit_of(best.gpus)->answer, .max_gpus = counts_.back()};
  }

 private:
  struct Choice {
    std::int64_t gpus = 0;  ///< 0 if there is no choice
    RankingKey key = {};
  };
  /// Selects which GPU counts are evaluated in one round of the search for the best count.
  enum class Reach : std::uint8_t {
    /// GPU counts that are estimated to beat the best choice, and are a divisor of the batch size
    /// times a power of two.
    kRegular,
    /// All GPU counts that are estimated to beat the best choice; the final best count always gets
    /// a full plan search.
    kExpected,
    /// All GPU counts that beat the best choice under optimistic estimates; once the work limit
    /// kThoroughWork is reached, they are evaluated only with known plans.
    kHopeful,
  };

  const ClusterPlans::Visit* visit_of(std::int64_t gpus) const {
    const ClusterPlans::Visits& visits = clusters_.visits(terms_.topology);
    const auto at = visits.find(gpus);
    return at == visits.end() ? nullptr : &at->second;
  }

  /// Returns whether the search for a first feasible plan tries `gpus` GPUs. It always tries the
  /// largest count, since the model may not fit in memory on fewer GPUs.
  bool is_usual(std::int64_t gpus) const {
    return is_regular(gpus, batch_) || gpus == counts_.back();
  }

  /// Returns the result for `gpus` GPUs, or null if no plan is known for that count.
  const ClusterAnswer* answer_of(std::int64_t gpus) const {
    const ClusterPlans::Visit* const visit = visit_of(gpus);
    const ClusterAnswer* const answer = visit ? &comparison_.answers[visit->answer] : nullptr;
    return answer && answer->best ? answer : nullptr;
  }

  /// Evaluates the best plans of recent searches on each GPU count for which a feasible plan is
  /// already known.
  void screen_again() {
    for (const std::int64_t gpus : counts_)
      if (answer_of(gpus)) clusters_.screen(terms_.topology, gpus);
  }

  /// Evaluates the GPU count `gpus` more thoroughly. The first call for a count only tries the best
  /// plans of other counts, and the second call runs a full plan search.
  void deepen(std::int64_t gpus, const Choice& best) {
    if (!visit_of(gpus)) {
      clusters_.screen(terms_.topology, gpus);
    } else if (is_usual(gpus) || gpus == best.gpus || best.gpus == 0) {
      clusters_.search(terms_.topology, gpus, !is_usual(gpus));
      screen_again();
    } else {
      // Such a count needs deep pipelines, which are slow to simulate and seldom win.
      clusters_.search_below(terms_.topology, gpus, step_to_win(gpus, best));
      dismissed_.insert(gpus);
    }
  }

  /// Returns about the longest simulated step with which `gpus` GPUs would rank ahead of `best`.
  Seconds step_to_win(std::int64_t gpus, const Choice& best) const {
    const ClusterAnswer& known = *answer_of(best.gpus);
    const FoundPlan& plan = *known.best;
    Seconds low(0), high = plan.expected_step_time *
                           (2.0 * static_cast<double>(best.gpus) / static_cast<double>(gpus));
    for (int bisection = 0; bisection < 8; ++bisection) {
      const Seconds middle = (low + high) / 2.0;
      (key_like(known, gpus, middle) < best.key ? low : high) = middle;
    }
    return high * (plan.step_time / plan.expected_step_time);
  }

  /// Returns the GPU count at which the search starts: enough GPUs to hold twice the training state
  /// in memory, to hold the frozen weights and, at an assumed MFU, to meet the deadline.
  double starting_count(const Scenario& scenario) const {
    if (terms_.has_fixed_size) return static_cast<double>(counts_.back());
    const WorkloadFacts facts = workload_facts(scenario);
    const auto memory = static_cast<double>(memory_of_rank(scenario, 0).value());
    // A frozen weight counts as one byte, since it may be quantized or offloaded.
    const auto frozen_bytes = static_cast<double>(facts.parameters - facts.trainable_parameters);
    const double to_fit =
        std::max(2 * facts.checkpoint_bytes / memory, std::ceil(frozen_bytes / memory));
    const FlopsPerSec peak = scenario.topology.device.peak(facts.precision);
    if (!comparison_.limits.deadline || peak == FlopsPerSec{}) return to_fit;
    RunStep step;
    step.time = facts.model_flops /
                (peak * (scenario.model.experts.are_used() ? kStartingMfuOfMoe : kStartingMfu));
    step.tokens = facts.tokens;
    step.samples = facts.samples;
    const double in_time = whole_run(comparison_.run, step).time / *comparison_.limits.deadline;
    return std::max(to_fit, std::min(in_time, static_cast<double>(batch_)));
  }

  /// Initializes the batch size and the candidate GPU counts, and runs plan searches until one
  /// finds a feasible plan. It tries the counts that are a divisor of the batch size times a power
  /// of two, and the largest count.
  void find_first_plan() {
    const auto& scenario = comparison_.answers[clusters_.load(terms_.topology, 1)].scenario;
    if (!scenario || !terms_.has_price()) return;
    batch_ = workload_facts(*scenario).global_batch_size;
    counts_ = counts_of(comparison_, terms_, scenario->topology, batch_);
    std::vector<std::int64_t> order = counts_;
    std::erase_if(order, [&](std::int64_t gpus) { return !is_usual(gpus); });
    // Try the GPU counts from the starting count upward, and then the smaller counts in descending
    // order.
    const auto start =
        std::ranges::lower_bound(order, static_cast<std::int64_t>(starting_count(*scenario)));
    std::reverse(order.begin(), start);
    std::rotate(order.begin(), start, order.end());
    for (const std::int64_t gpus : order) {
      if (is_ruled_out(gpus)) continue;
      clusters_.search(terms_.topology, gpus);
      if (answer_of(gpus)) return;
    }
  }

  /// Returns whether an earlier plan search shows that `gpus` GPUs need not be tried. There are two
  /// cases:
  ///
  /// The job ran out of memory on more GPUs, and that count does not exceed the batch size.
  ///
  /// The job has stopped scaling on fewer GPUs, at a count above the batch size. That count either
  /// has no feasible plan, or is not clearly faster than half as many GPUs.
  bool is_ruled_out(std::int64_t gpus) const {
    return std::ranges::any_of(clusters_.visits(terms_.topology), [&](const auto& entry) {
      const auto& [other, visit] = entry;
      if (!visit.is_searched || !is_regular(other, batch_)) return false;
      if (visit.lacks_memory) return gpus < other && other <= batch_;
      if (gpus <= other || other <= batch_) return false;
      const ClusterAnswer *whole = answer_of(other), *half = answer_of(other / 2);
      return !whole || (half && half->best->figure < kClearSpeedup * whole->best->figure);
    });
  }

  RankingKey key_like(const ClusterAnswer& known, std::int64_t gpus, Seconds step) const {
    Offer billed = terms_;
    billed.rented_in = billing_unit(terms_, known.scenario->topology, gpus);
    const PricedPlan plan = priced_like(comparison_, billed, known, gpus, step);
    const std::int64_t most = terms_.max_gpus;
    // Reject the plan if its billed GPUs, which include the idle GPUs of a rack, exceed the offer's
    // limit.
    const bool is_too_large =
        most > 0 && gpus == known.num_gpus && plan.bill.gpus > static_cast<double>(most);
    return plan.bill.run.ends && !is_too_large ? ranking_key(comparison_, plan) : RankingKey{};
  }

  Choice best_choice() const {
    Choice best;
    for (const std::int64_t gpus : counts_)
      if (const ClusterAnswer* const known = answer_of(gpus)) {
        const RankingKey key = key_like(*known, gpus, known->best->expected_step_time);
        if (key < best.key) best = {gpus, key};
      }
    return best;
  }

  /// Estimates how a job on `gpus` GPUs would rank against the other choices. Interpolates its GPU
  /// time per step (GPU count * step time) between the nearest GPU counts for which a plan is
  /// known.
  RankingKey estimate(std::int64_t gpus, Reach reach) const {
    const ClusterAnswer *below = nullptr, *above = nullptr;
    for (const std::int64_t other : counts_) {
      const ClusterAnswer* const known = answer_of(other);
      if (!known || (other != gpus && !is_regular(other, batch_))) continue;
      if (other <= gpus) below = known;
      if (other >= gpus && !above) above = known;
    }
    if (!below && !above) return {};
    // Extrapolation is unreliable if `gpus` is more than a factor of 2 outside the known GPU
    // counts.
    const bool is_far = !above ? gpus > 2 * below->num_gpus : !below && 2 * gpus < above->num_gpus;
    // Do not extrapolate that far for an optimistic estimate (kHopeful), or upward to more GPUs
    // than the batch has samples.
    if (is_far && (reach == Reach::kHopeful || (!above && gpus > batch_))) return {};
    const ClusterAnswer &first = below ? *below : *above, &last = above ? *above : *below;
    const auto gpu_time = [](const ClusterAnswer& known) {
      return known.best->expected_step_time * static_cast<double>(known.num_gpus);
    };
    Seconds time = gpu_time(first);
    if (&first != &last)
      time += (gpu_time(last) - time) * (static_cast<double>(gpus - first.num_gpus) /
                                         static_cast<double>(last.num_gpus - first.num_gpus));
    if (reach == Reach::kHopeful)
      time =
          std::min(gpu_time(first) * hope_for(gpus, first), gpu_time(last) * hope_for(gpus, last));
    // Assume that an untried GPU count is somewhat less efficient, unless it is a divisor of the
    // batch size times a power of two.
    if (first.num_gpus != gpus && !is_regular(gpus, batch_)) time = time * (1 + kSearchMargin);
    return key_like(first, gpus, time / static_cast<double>(gpus));
  }

  /// Repeatedly searches plans on the most promising GPU count, until no count can clearly beat the
  /// best choice.
  void refine(Reach reach) {
    while (true) {
      const bool only_screens = reach == Reach::kHopeful && clusters_.work() > kThoroughWork;
      const Choice best = best_choice();
      Choice next;
      for (const std::int64_t gpus : counts_) {
        const ClusterPlans::Visit* const visit = visit_of(gpus);
        if ((visit && (visit->is_searched || only_screens)) || is_ruled_out(gpus) ||
            dismissed_.contains(gpus) || (reach == Reach::kRegular && !is_regular(gpus, batch_)))
          continue;
        if (const RankingKey key = estimate(gpus, reach); key < next.key) next = {gpus, key};
      }
      if (!wins_clearly(next.key, best.key)) {
        if (reach != Reach::kExpected || best.gpus == 0 || visit_of(best.gpus)->is_searched) return;
        next = best;
      }
      deepen(next.gpus, best);
    }
  }

  /// For an offer without a feasible plan, returns the index of the result with the most useful
  /// failure reason. Out-of-memory failures are preferred.
  std::size_t failed_answer() const {
    std::size_t answer = visit_of(1)->answer;
    for (const std::int64_t gpus : counts_)
      if (const auto* visit = visit_of(gpus); visit && visit->is_searched)
        if (visit->lacks_memory || comparison_.answers[answer].refused.empty())
          answer = visit->answer;
    return answer;
  }

  const OfferComparison& comparison_;
  const Offer& terms_;
  ClusterPlans& clusters_;
  std::vector<std::int64_t> counts_;
  std::set<std::int64_t> dismissed_;  // the counts that search_below() has tried for this offer
  std::int64_t batch_ = 1;
};

}  // namespace

std::vector<std::int64_t> gpu_counts(std::int64_t node_gpus, std::int64_t most,
                                     std::int64_t batch) {
  const std::int64_t unit = node_gpus > 16 && node_gpus % 8 == 0 ? 8 : node_gpus;
  std::set<std::int64_t> counts = {std::max<std::int64_t>(most / unit * unit, 1)};
  for (std::int64_t part = 1; part < unit; ++part) counts.insert(part);
  for (std::int64_t power = 1; power <= most; power *= 2) {
    counts.insert(power * node_gpus);
    for (const std::int64_t odd : {1, 3, 5, 7}) counts.insert(power * odd * unit);
  }
  for (const std::int64_t divisor : divisors(batch))
    if (divisor % unit == 0) counts.insert(divisor);
  return {counts.begin(), counts.upper_bound(most)};
}

std::vector<std::int64_t> neighboring_counts(const OfferComparison& comparison, const Offer& offer,
                                             const ClusterAnswer& answer) {
  const std::int64_t batch = answer.best->report->facts->global_batch_size;
  std::vector<std::int64_t> found;
  for (const std::int64_t gpus : counts_of(comparison, offer, answer.scenario->topology, batch)) {
    if (!is_regular(gpus, batch) || gpus == answer.num_gpus) continue;
    if (gpus < answer.num_gpus) found.clear();
    found.push_back(gpus);
    if (gpus > answer.num_gpus) break;
  }
  return found;
}

SizeFindings search_sizes(const OfferComparison& comparison, std::size_t offer,
                          ClusterPlans& clusters) {
  return SizeSearch(comparison, offer, clusters).run();
}

}  // namespace stepcast
