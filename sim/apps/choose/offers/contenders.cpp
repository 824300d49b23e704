#include "sim/apps/choose/offers/contenders.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/choose/offers/size_search.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

/// Lower bounds on the step time are multiplied by this factor before clusters are pruned. The
/// bounds hold for the simulated time, but the correction from measured runs may predict a shorter
/// time. That correction is assumed to be at most 10 %.
constexpr double kMostFavorableCorrection = 0.9;
/// Lower bounds on the step time omit some costs, such as waiting for long samples or running the
/// DPO reference model. These costs are similar on all clusters, so the bounds are multiplied by
/// the lowest ratio of step time to bound seen so far. This constant caps that factor, and is a
/// tuning choice.
constexpr double kMaxExcess = 1.6;
/// The largest GPU count assumed when estimating whether a GPU model that is rented only as single
/// servers could win as a larger cluster.
constexpr std::int64_t kLargestImaginedCluster = 4096;
/// The number of GPUs in a typical server. Clusters and jobs up to this size count as single
/// machines.
constexpr std::int64_t kGpusOfMachine = 8;

/// Finds and prices plans for `offers` by calling `find`, and appends the offers and their plans to
/// `comparison`.
void search_offers(const std::vector<Offer>& offers, const OfferQuestion& question,
                   const ChoiceFinder& find, OfferComparison& comparison) {
  std::map<bool, std::vector<Offer>> by_precision;
  for (const Offer& offer : offers)
    by_precision[question.uses_fp16_on(offer.topology)].push_back(offer);
  for (const auto& [uses_fp16, alike] : by_precision) {
    const OfferQuestion asked = question_about(alike, question);
    OfferComparison part = empty_comparison(asked, comparison.run);
    find(asked, part);
    for (PricedPlan& plan : part.plans) {
      plan.offer += comparison.offers.size();
      plan.answer += comparison.answers.size();
      comparison.plans.push_back(std::move(plan));
    }
    comparison.offers.insert(comparison.offers.end(), alike.begin(), alike.end());
    for (ClusterAnswer& answer : part.answers) {
      if (uses_fp16) answer.settings.emplace_back("training.precision=fp16");
      comparison.answers.push_back(std::move(answer));
    }
  }
}

class CatalogSearch {
 public:
  CatalogSearch(const OfferQuestion& question, const ChoiceFinder& find, const StepFloor& floor,
                OfferComparison& comparison)
      : question_(question), find_(find), floor_(floor), comparison_(comparison) {
    for (const Listing& listing : question.catalog) {
      Entry& entry = entries_.emplace_back(Entry{.listing = &listing});
      entry.is_open =
          listing.max_gpus() > 0 && !is_outclassed(listing) &&
          std::ranges::count(comparison.offers, listing.offer.topology, &Offer::topology) == 0;
    }
  }

  /// Searches the most promising clusters, in rounds of growing size, until no other can win.
  void search_all() {
    // The first two rounds search only one cluster each, because a good early result prunes many
    // clusters before their expensive lower bounds are computed.
    search_round(1);
    for (std::size_t round = 1; search_round(round);) round *= 2;
    keep_useful_rows();
    // left_out_text() names only the first few omitted GPU models. List those that are rented as
    // full 8-GPU servers first, and sort each group by price per FLOP.
    std::ranges::stable_sort(entries_, {}, [](const Entry& entry) {
      return std::pair(entry.listing->max_gpus() < kGpusOfMachine, entry.rent_of_flops());
    });
    for (Entry& entry : entries_) add_left_out(entry);
    std::ranges::stable_sort(comparison_.left_out, {}, &LeftOut::reason);
  }

  /// Searches plans for the most promising single-server offer, if it might beat the best offer so
  /// far.
  void search_machine() {
    for (Entry& entry : entries_) entry.is_open &= entry.listing->max_gpus() <= kGpusOfMachine;
    search_round(1);
  }

 private:
  struct Entry {
    const Listing* listing = nullptr;
    bool is_open = false;  ///< whether the cluster is still a candidate for a search
    /// The cluster's index in OfferComparison::offers, once it has been searched.
    std::optional<std::size_t> offer = {};
    /// Cached lower bounds from `floor_`. `gpu_time` bounds the GPU-seconds per step for any GPU
    /// count, and `step_times` maps a GPU count to the bound on its step time.
    std::optional<Seconds> gpu_time = {};
    std::map<std::int64_t, Seconds> step_times = {};

    bool is_current() const { return listing->topology.is_current; }
    double rent_of_flops() const {
      return listing->offer.price.value() /
             std::max(listing->topology.device.peak_fp16.value(), 1.0);
    }
  };

  /// Returns whether `listing` can be skipped because another catalog entry offers the same GPU
  /// model with at least the same cluster size and interconnect speed, at no higher price. Of two
  /// equivalent entries, only the later one is skipped. Clusters in the default search set
  /// (Topology::is_current) are never skipped.
  bool is_outclassed(const Listing& listing) const {
    return !listing.topology.is_current &&
           std::ranges::any_of(question_.catalog, [&](const Listing& other) {
             return &other != &listing && outclasses(other, listing) &&
                    (&other < &listing || !outclasses(listing, other));
           });
  }

  /// Returns the search result with the fewest idle GPUs and, among those, the narrowest prediction
  /// interval. Returns null if no search has found a plan. The best-case estimates for clusters
  /// that are not searched yet borrow this interval, so that they stay optimistic.
  const ClusterAnswer* surest_answer() const {
    const ClusterAnswer* surest = nullptr;
    const auto uncertainty = [](const ClusterAnswer& answer) {
      return std::pair(answer.best->report->idle_gpus, answer.best->report->relative_sigma);
    };
    for (const ClusterAnswer& answer : comparison_.answers)
      if (answer.best && (!surest || uncertainty(answer) < uncertainty(*surest))) surest = &answer;
    return surest;
  }

  /// Returns the GPU-seconds that one training step would take at the peak FLOP/s of the GPU in
  /// `entry`. The step's FLOP count comes from the search result `known`.
  static Seconds time_at_peak(const Entry& entry, const ClusterAnswer& known) {
    const StepFacts& facts = *known.best->report->facts;
    const Device& device = entry.listing->topology.device;
    const FlopsPerSec peak = std::max(device.peak(facts.precision), device.peak_fp16);
    return peak > FlopsPerSec{} ? facts.causal_flops / peak : Seconds(0);
  }

  /// The best result that a cluster could reach, given the lower bounds computed so far.
  struct Hope {
    RankingKey key;
    std::int64_t gpus = 0;
  };

  /// Returns the best ranking that `offer` could reach with a GPU count in (`least`, `most`],
  /// judged by lower bounds on its step time. `known` is an earlier search result, which supplies
  /// the step's FLOP count.
  Hope hope(const Entry& entry, const Offer& offer, const ClusterAnswer& known, std::int64_t least,
            std::int64_t most) const {
    const Seconds gpu_time = std::max(
        time_at_peak(entry, known), entry.gpu_time.value_or(Seconds(0)) * kMostFavorableCorrection);
    std::vector<std::int64_t> counts = question_.gpus;
    if (question_.searches_sizes)
      counts = gpu_counts(entry.listing->topology.node.installed_gpus(), most, 1);
    else if (counts.empty())
      counts = {known.num_gpus};
    Hope best;
    for (const std::int64_t gpus : counts) {
      if (gpus <= least || gpus > most) continue;
      Seconds step = gpu_time / static_cast<double>(gpus);
      if (const auto floor = entry.step_times.find(gpus); floor != entry.step_times.end())
        step = std::max(step, floor->second * kMostFavorableCorrection * least_excess_.value_or(1));
      if (std::isinf(step.value())) continue;
      const RankingKey key =
          ranking_key(comparison_, priced_like(comparison_, offer, known, gpus, step));
      if (key < best.key) best = {key, gpus};
    }
    return best;
  }

  /// Returns the best ranking that the cluster could reach with any rentable GPU count, judged by
  /// lower bounds on its step time. With `at_lowest_price`, clusters in the default search set
  /// (Topology::is_current) use their lowest market price instead of their list price. Their plans
  /// are then searched even if they could win only at a discount, so that the report can state
  /// their break-even prices.
  Hope hope(const Entry& entry, const ClusterAnswer& known, bool at_lowest_price) const {
    Offer offer = entry.listing->offer;
    if (at_lowest_price && entry.is_current() && offer.market_low > DollarsPerHour{})
      offer.price = offer.market_low;
    return hope(entry, offer, known, 0, entry.listing->max_gpus());
  }

  /// Computes one more lower bound on the cluster's step time. The first call computes the bound
  /// that holds for any GPU count. Later calls compute the tighter bound for `gpus` GPUs, provided
  /// that they fit in one machine. Returns false if there is no further bound to compute.
  bool tighten(Entry& entry, std::int64_t gpus) const {
    if (!floor_ ||
        (entry.gpu_time && (gpus == 0 || gpus > kGpusOfMachine || entry.step_times.contains(gpus))))
      return false;
    const Offer& offer = entry.listing->offer;
    const OfferQuestion asked = question_about({offer}, question_);
    if (entry.gpu_time)
      entry.step_times[gpus] = floor_(asked, offer.topology, gpus);
    else
      entry.gpu_time = floor_(asked, offer.topology, std::nullopt);
    return true;
  }

  /// Updates `least_excess_`, the lowest ratio of expected step time to its lower bound, with the
  /// plans found for the cluster `entry`.
  void learn_from(const Entry& entry) {
    for (const PricedPlan& plan : comparison_.plans) {
      const ClusterAnswer& answer = comparison_.answers[plan.answer];
      const auto floor = entry.step_times.find(answer.num_gpus);
      if (plan.offer != entry.offer || !answer.best || floor == entry.step_times.end() ||
          floor->second == Seconds(0))
        continue;
      least_excess_ = std::min(least_excess_.value_or(kMaxExcess),
                               answer.best->expected_step_time / floor->second);
    }
  }

  /// Returns up to `most` of `clusters` that could outrank `rival`, judged by lower bounds on their
  /// step times, from best to worst. Each iteration tightens the bound of only the leading cluster,
  /// so most clusters never need the expensive bounds.
  std::vector<Entry*> most_promising(const std::vector<Entry*>& clusters, std::size_t most,
                                     const RankingKey& rival, bool at_lowest_price) const {
    const ClusterAnswer& known = *surest_answer();
    std::multimap<RankingKey, std::pair<Entry*, std::int64_t>> by_hope;
    const auto add = [&](Entry* entry) {
      if (const Hope next = hope(*entry, known, at_lowest_price); next.key < rival)
        by_hope.emplace(next.key, std::pair(entry, next.gpus));
    };
    std::ranges::for_each(clusters, add);
    std::vector<Entry*> chosen;
    while (!by_hope.empty() && chosen.size() < most) {
      const auto [entry, gpus] = by_hope.extract(by_hope.begin()).mapped();
      if (tighten(*entry, gpus))
        add(entry);
      else
        chosen.push_back(entry);
    }
    return chosen;
  }

  /// Returns the clusters of the default search set (Topology::is_current) whose plans have not
  /// been searched yet, in descending order of FLOPs per dollar.
  std::vector<Entry*> current_clusters() {
    std::vector<Entry*> clusters;
    for (Entry& entry : entries_)
      if (entry.is_open && entry.is_current()) clusters.push_back(&entry);
    std::ranges::stable_sort(clusters, {}, &Entry::rent_of_flops);
    return clusters;
  }

  /// Returns up to `most` clusters that remain to be searched, the most promising first.
  std::vector<Entry*> contenders(std::size_t most) {
    std::vector<Entry*> current = current_clusters();
    if (!surest_answer()) {
      current.resize(std::min(current.size(), most));
      return current;
    }
    std::vector<Entry*> open;
    for (Entry& entry : entries_)
      if (entry.is_open) open.push_back(&entry);
    std::vector<Entry*> chosen =
        most_promising(open, most, ranking_key(comparison_, best_choice_of(comparison_)), true);
    if (!chosen.empty()) return chosen;
    // Search at least one of the default NVIDIA clusters (Topology::is_current), even if it cannot
    // win. This gives an option to users who avoid GPU marketplaces and ROCm.
    const auto runs_cuda = [](const Entry* entry) {
      return vendor_of(entry->listing->topology.device) == "nvidia";
    };
    const auto searched = std::ranges::count_if(entries_, [&](const Entry& entry) {
      return entry.offer && entry.is_current() && runs_cuda(&entry);
    });
    std::erase_if(current, std::not_fn(runs_cuda));
    return searched > 0 ? chosen : most_promising(current, 1, RankingKey{}, false);
  }

  /// Searches up to `most` of the most promising remaining clusters. Returns false if none
  /// remained.
  bool search_round(std::size_t most) {
    const std::vector<Entry*> round = contenders(most);
    std::vector<Offer> offers;
    offers.reserve(round.size());
    for (const Entry* const entry : round) offers.push_back(entry->listing->offer);
    search_offers(offers, question_, find_, comparison_);
    for (Entry* const entry : round) {
      const auto offer =
          std::ranges::find(comparison_.offers, entry->listing->offer.topology, &Offer::topology);
      entry->offer = static_cast<std::size_t>(offer - comparison_.offers.begin());
      entry->is_open = false;
      learn_from(*entry);
    }
    return !round.empty();
  }

  /// Removes unhelpful rows from the comparison. A row is removed if it has no plan, or if another
  /// offer with the same GPU model ranks better. It is also removed if its offer cannot meet the
  /// deadline and budget although the best offer does. Clusters in the default search set
  /// (Topology::is_current) keep all their rows, and the cheapest row within the limits stays.
  void keep_useful_rows() {
    if (comparison_.plans.empty()) return;
    const std::vector<PricedPlan> all = comparison_.plans;
    const bool can_meet_limits = best_choice_of(comparison_).meets_limits();
    const auto topology_of = [&](const PricedPlan& plan) -> const Topology& {
      return std::ranges::find(entries_, std::optional(plan.offer), &Entry::offer)
          ->listing->topology;
    };
    const auto best_on_gpu_of = [&](const PricedPlan& plan) {
      return *std::ranges::min_element(all, {}, [&](const PricedPlan& other) {
        return std::pair(topology_of(other).device.name != topology_of(plan).device.name,
                         ranking_key(comparison_, other));
      });
    };
    std::erase_if(comparison_.plans, [&](const PricedPlan& plan) {
      if (topology_of(plan).is_current || (plan.meets_limits() && is_cheapest(plan, all)))
        return false;
      const PricedPlan best = best_on_gpu_of(plan);
      return !plan.refused.empty() || best.offer != plan.offer ||
             (can_meet_limits && !best.meets_limits());
    });
  }

  /// For a GPU model that providers rent out only as single servers, returns the best ranking that
  /// it could reach if larger clusters were available.
  RankingKey hope_if_larger(Entry& entry) const {
    const ClusterAnswer* const known = surest_answer();
    const Listing& listing = *entry.listing;
    if (!known || entry.is_current() || listing.max_gpus() > kGpusOfMachine) return {};
    tighten(entry, 0);
    return hope(entry, listing.offer, *known, listing.max_gpus(), kLargestImaginedCluster).key;
  }

  void add_left_out(Entry& entry) {
    const Listing& listing = *entry.listing;
    LeftOut cluster{.topology = listing.offer.topology,
                    .gpu = gpu_label(listing.topology.device.name),
                    .reason = LeftOut::Reason::kCannotWin,
                    .rented_up_to = listing.max_gpus()};
    if (listing.max_gpus() == 0)
      cluster.reason = LeftOut::Reason::kNotRented;
    else if (!is_outclassed(listing) &&
             hope_if_larger(entry) < ranking_key(comparison_, best_choice_of(comparison_)))
      cluster.reason = LeftOut::Reason::kTooFewRented;
    else if (entry.offer &&
             std::ranges::count(comparison_.plans, *entry.offer, &PricedPlan::offer) > 0)
      return;
    comparison_.left_out.push_back(std::move(cluster));
  }

  const OfferQuestion& question_;
  const ChoiceFinder& find_;
  const StepFloor& floor_;
  OfferComparison& comparison_;
  std::vector<Entry> entries_;
  std::optional<double> least_excess_;  ///< the lowest ratio of step time to lower bound so far
};

/// Checks whether a single machine from the catalog is clearly cheaper than the offers that the
/// user specified. If so, suggests that machine in `comparison.savings`.
void add_saving_of_machine(const OfferQuestion& question, const ChoiceFinder& find,
                           const StepFloor& floor, OfferComparison& comparison) {
  const PricedPlan& named = best_choice_of(comparison);
  if (!named.refused.empty() || comparison.answers[named.answer].num_gpus > kGpusOfMachine) return;
  OfferComparison wider = comparison;
  CatalogSearch(question, find, floor, wider).search_machine();
  const PricedPlan& best = best_choice_of(wider);
  if (!best.meets_limits() || best.bill.money * (1 + kSearchMargin) > named.bill.money) return;
  const ClusterAnswer& answer = wider.answers[best.answer];
  const bool needs_fp16 = question.uses_fp16_on(answer.topology);
  comparison.savings.push_back(
      {.what = "Another GPU",
       .flags = "--topologies " + answer.topology + " --gpus " + std::to_string(answer.num_gpus),
       .condition = needs_fp16 ? "the model trains in fp16" : "",
       .bill = best.bill,
       .words = gpus_label(answer.scenario->topology, answer.num_gpus)});
}

}  // namespace

const PricedPlan& best_choice_of(const OfferComparison& comparison) {
  return *std::ranges::min_element(
      comparison.plans, {}, [&](const PricedPlan& plan) { return ranking_key(comparison, plan); });
}

OfferQuestion question_about(std::vector<Offer> offers, const OfferQuestion& question) {
  OfferQuestion asked = question;
  asked.catalog = {};
  asked.offers = std::move(offers);
  if (question.uses_fp16_on(asked.offers.front().topology)) asked.scenario = question.fp16_scenario;
  return asked;
}

void add_choices(const OfferQuestion& question, OfferComparison& comparison,
                 const ChoiceFinder& find, const StepFloor& floor) {
  comparison.offers.clear();
  search_offers(question.offers, question, find, comparison);
  if (question.offers.empty())
    CatalogSearch(question, find, floor, comparison).search_all();
  else if (!question.catalog.empty())
    add_saving_of_machine(question, find, floor, comparison);
}

void add_cheapest_answer(OfferComparison& comparison,
                         const std::function<bool(std::size_t)>& can_show) {
  if (!comparison.sizes_are_searched) return;
  const std::vector<ClusterAnswer>& answers = comparison.answers;
  std::vector<PricedPlan> rows = comparison.plans;
  std::erase_if(rows,
                [](const PricedPlan& row) { return !row.meets_limits() || row.lacks_utilization; });
  std::optional<PricedPlan> cheapest;
  for (const PricedPlan& row : rows)
    for (std::size_t i = 0; i < answers.size(); ++i) {
      if (answers[i].topology != answers[row.answer].topology || (can_show && !can_show(i)))
        continue;
      PricedPlan plan = priced_plan(comparison, row.offer, i);
      if (plan.meets_limits() && (!cheapest || plan.bill.money < cheapest->bill.money))
        cheapest = std::move(plan);
    }
  if (cheapest && std::ranges::all_of(rows, [&](const PricedPlan& row) {
        return cheapest->bill.money * (1 + kSearchMargin) < row.bill.money;
      }))
    comparison.plans.push_back(std::move(*cheapest));
}

}  // namespace stepcast
